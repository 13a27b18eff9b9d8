package backup

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// archiver copies the log to the store. Only one goroutine uses it at a time.
type archiver struct {
	*Scheduler
	cursor     uint64 // last archived index; 0 until there is a base backup
	inGap      bool   // the entry after cursor is compacted
	encoder    *encoder
	encoderFor uint64 // keyVersion when encoder was created
}

// advance moves the cursor. The entry at the cursor stays in the log, because the next segment links to it.
func (a *archiver) advance(cursor uint64) {
	a.cursor, a.inGap = cursor, false
	a.holdFrom.Store(max(cursor, 1))
}

// resume finds out where the previous leader stopped.
func (a *archiver) resume(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	if err := a.config.Source.Barrier(ctx); err != nil { // a new cluster has no ID before its first entry
		return err
	}
	found, err := a.examine(ctx, asLeader)
	if err != nil || len(found.bases) == 0 {
		a.update(func(st *schedulerState) { st.listed = err == nil })
		return err
	}
	newest := found.newestBase()
	tail := follow(newest.Point, found.segments)
	a.advance(follow(found.start, found.segments).end.Index)
	a.update(func(st *schedulerState) {
		st.listed, st.base, st.restorable, st.replayBytes = true, newest, tail.end.Index, totalBytes(tail.segments)
		st.lastDate = found.last().Time
	})
	return nil
}

func (a *archiver) run(ctx context.Context) {
	node := a.config.Source.Node
	for wait := time.Duration(0); sleep.For(ctx, wait); {
		start, applied := time.Now(), node.AppliedIndex()
		progressed, err := a.step(ctx)
		a.record(ctx, opArchive, err)
		wait = a.config.ArchiveInterval - time.Since(start)
		if a.cursor >= applied {
			a.update(func(st *schedulerState) { st.completeAt = start })
		} else if progressed {
			wait = 0
		}
	}
}

// step writes one segment, or skips a gap, and reports whether the cursor moved.
func (a *archiver) step(ctx context.Context) (progressed bool, err error) {
	node, st := a.config.Source.Node, a.current()
	if a.cursor == 0 || a.inGap {
		progressed = st.restorable > a.cursor
		if progressed {
			a.advance(st.restorable)
		}
		return progressed, nil
	}
	entries, err := node.ReadCommitted(a.cursor+1, segmentBytes)
	if errors.Is(err, raftnode.ErrCompacted) {
		a.inGap = true
		if st.restorable <= max(a.cursor, st.base.Index) { // otherwise an earlier leader has skipped this gap
			a.gaps.Inc()
			a.config.Logger.Warn("log entries were compacted before they were archived", "archived_index", a.cursor)
		}
		if st.restorable <= a.cursor {
			a.holdFrom.Store(node.AppliedIndex())
			a.requestBase()
		}
		return a.step(ctx)
	}
	if err != nil || len(entries) == 0 {
		return false, err
	}
	if err := a.checkSameStore(ctx); err != nil {
		return false, err
	}
	written, err := a.writeSegment(ctx, entries)
	if err != nil {
		return false, err
	}
	a.advance(written.Index)
	a.update(func(st *schedulerState) {
		if written.Index > st.restorable {
			st.restorable, st.lastDate = written.Index, written.Time
		}
		st.replayBytes += written.Bytes
	})
	return true, nil
}

// currentEncoder returns an encoder that uses the current wrapping key.
func (a *archiver) currentEncoder(ctx context.Context) (_ *encoder, err error) {
	if version := a.keyVersion.Load(); a.encoder == nil || a.encoderFor != version {
		a.encoder, err = newEncoder(ctx, a.config.Source.Key)
		a.encoderFor = version
	}
	return a.encoder, err
}

func (a *archiver) writeSegment(ctx context.Context, entries []raftnode.CommittedEntry) (Object, error) {
	e, err := a.currentEncoder(ctx)
	if err != nil {
		return Object{}, err
	}
	last := entries[len(entries)-1]
	h := a.config.Source.header(Segment, entries[0].Index, Point{last.Index, last.Appended})
	var object bytes.Buffer
	if err := e.encode(&object, h, bytes.NewReader(appendEntries(nil, entries))); err != nil {
		return Object{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, segmentTimeout)
	defer cancel()
	err = a.repo.putBytes(ctx, h.key(), object.Bytes())
	if err != nil && !errors.Is(err, fs.ErrExist) { // an object of the same name has the same entries
		return Object{}, writeError(a.repo.root.Join(h.key()), err)
	}
	return Object{Point: Point{h.Index, h.Time}, Key: h.key(), Bytes: int64(object.Len())}, nil
}
