package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// Every node keeps the entries that the archive lacks, and uploads them if the leader does not (HF-24.5). That
// covers a leader that has lost its quorum, its access to the store, or the entries themselves.

const (
	// followerIntervals is the number of archive intervals between a follower's listings.
	followerIntervals = 5
	// listingShare limits a follower to 1/20 of its time for listings, which read all of a large directory.
	listingShare = 20
)

// follow watches the archive on a node that does not lead.
func (s *Scheduler) follow(ctx context.Context) {
	a := &archiver{Scheduler: s}
	var overdue uint64    // applied index at the previous round
	var started time.Time // of the previous round
	var took time.Duration
	for ok := true; ok; ok = sleep.For(ctx, cmp.Or(s.config.ArchiveInterval, watchInterval)) {
		urgent := s.seenBase.Load() == 0 || s.config.Source.Node.RetiringKeys()
		if !urgent && time.Since(started) < max(followerIntervals*s.config.ArchiveInterval, min(listingShare*took, checkInterval)) {
			continue
		}
		applied := s.config.Source.Node.AppliedIndex()
		started = time.Now()
		if err := a.followOnce(ctx, overdue); err != nil && ctx.Err() == nil {
			s.config.Logger.Debug("cannot follow the log archive", "error", err) // the leader and the doctor report the store
		}
		overdue, took = applied, time.Since(started)
	}
}

// followOnce moves the cursor over new segments. If there are none although the entries up to overdue should
// have been archived by now, it completes the archive itself.
func (a *archiver) followOnce(ctx context.Context, overdue uint64) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	in := a.config.Source.incarnation()
	if in.ClusterID == "" || a.seenBase.Load() > 0 && a.config.ArchiveInterval == 0 {
		return nil
	}
	if a.cursor == 0 || a.seenBase.Load() == 0 {
		found, err := a.examine(ctx, asFollower)
		if err != nil {
			return err
		}
		if len(found.bases) > 0 {
			a.advance(follow(found.start, found.segments).end.Index)
		} else { // a base backup comes first, or this is a standby's own store
			a.holdFrom.Store(a.config.Source.Node.AppliedIndex())
		}
		return nil
	}
	if a.cursor >= a.config.Source.Node.AppliedIndex() {
		return nil
	}
	segments, err := a.repo.segmentsAfter(ctx, in, a.cursor)
	if err != nil {
		return err
	}
	if end := follow(Point{Index: a.cursor}, segments).end.Index; end > a.cursor || a.cursor >= overdue {
		a.advance(end)
		return nil
	}
	found, err := a.examine(ctx, asFollower)
	if err == nil {
		_, err = a.complete(ctx, found)
	}
	return err
}

// complete uploads the applied entries that the archive lacks, as far as the log has them, and reports whether
// the store can then restore the last one.
func (a *archiver) complete(ctx context.Context, found contents) (restorable bool, err error) {
	applied := a.config.Source.Node.AppliedIndex()
	if len(found.bases) == 0 {
		return false, nil
	}
	newest := found.newestBase()
	gaps := findGaps(found.start.Index, append(slices.Clone(found.segments), Object{first: applied + 1}))
	if len(gaps) > 0 && !a.hasLed.Load() {
		if same, err := a.hasKeyOf(ctx, newest); !same { // a restore would need this node's key too
			a.advance(found.last().Index)
			return false, err
		}
	}
	restorable = true
	for _, gap := range gaps {
		err := a.fill(ctx, gap)
		if errors.Is(err, raftnode.ErrCompacted) && gap.First <= newest.Index {
			err = a.fill(ctx, Gap{newest.Index + 1, gap.Last})
		}
		if errors.Is(err, raftnode.ErrCompacted) {
			restorable = false
		} else if err != nil {
			return false, err
		}
	}
	a.advance(max(a.cursor, found.last().Index))
	return restorable, nil
}

func (a *archiver) hasKeyOf(ctx context.Context, base Object) (bool, error) {
	header, err := a.repo.header(ctx, base.Key)
	if err != nil {
		return false, err
	}
	e, err := a.currentEncoder(ctx)
	return err == nil && e.wrappingKey == header.WrappingKey, err
}

// fill uploads the entries of a gap that this node has applied.
func (a *archiver) fill(ctx context.Context, gap Gap) error {
	for gap.First <= gap.Last {
		entries, err := a.config.Source.Node.ReadCommitted(gap.First, segmentBytes)
		if err != nil || len(entries) == 0 {
			return err
		}
		written, err := a.writeSegment(ctx, entries[:min(uint64(len(entries)), gap.Last-gap.First+1)])
		if err != nil {
			return err
		}
		gap.First = written.Index + 1
		a.advance(max(a.cursor, written.Index))
	}
	return nil
}
