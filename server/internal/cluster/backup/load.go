package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// LoadOptions selects a state. The zero value selects the newest state of the only incarnation.
type LoadOptions struct {
	// ClusterID and Epoch, if set, restrict the incarnation. If several of one cluster remain, Latest selects
	// the one with the most recent base backup.
	ClusterID string
	Epoch     *uint32
	Latest    bool
	// ToIndex is the last entry to apply, and ToTime excludes the entries appended after it. Set at most one.
	ToIndex uint64
	ToTime  time.Time
	// BaseIndex, if set, excludes the base backups after that index.
	BaseIndex uint64
	// Key decrypts the objects. If it is enabled, unencrypted objects need AllowUnencrypted.
	Key              encryption.KeySource
	AllowUnencrypted bool
	// Progress may be nil.
	Progress Progress
}

func (o LoadOptions) matches(in Incarnation) bool {
	return (o.ClusterID == "" || o.ClusterID == in.ClusterID) && (o.Epoch == nil || *o.Epoch == in.Epoch)
}

// excludes reports whether p is after the target.
func (o LoadOptions) excludes(p Point) bool {
	return o.ToIndex != 0 && p.Index > o.ToIndex || !o.ToTime.IsZero() && p.Time.After(o.ToTime)
}

// reachedBy reports whether there is a target, and p is at or after it.
func (o LoadOptions) reachedBy(p Point) bool {
	return o.ToIndex != 0 && p.Index >= o.ToIndex || !o.ToTime.IsZero() && !p.Time.Before(o.ToTime)
}

func (o LoadOptions) hasTarget() bool { return o.ToIndex != 0 || !o.ToTime.IsZero() }

// State is a lock table that was rebuilt from a base backup and the archive.
type State struct {
	Table locktable.Table
	Base  Info
	// Point is the last entry that the table includes.
	Point
	// newest is the last time at which the incarnation is known to have run, even after the target.
	newest  time.Time
	history history
}

func (p Point) String() string {
	return fmt.Sprintf("index %d (%s)", p.Index, FormatTime(p.Time))
}

// FormatTime formats a time with the precision of the archive.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Load rebuilds and verifies the selected state (HF-24.7). It writes nothing, and never falls back to an
// earlier state.
func (r *Repository) Load(ctx context.Context, o LoadOptions) (*State, error) {
	state := new(State)
	base, segments, err := r.plan(ctx, o, state)
	if err != nil {
		return nil, err
	}
	total := float64(max(base.Bytes+totalBytes(segments), 1))
	report := func(done float64) {
		if o.Progress != nil {
			o.Progress(done / total)
		}
	}
	d := &decoder{key: o.Key, allowUnencrypted: o.AllowUnencrypted}
	done := float64(max(base.Bytes, 1))
	state.Base, err = r.read(ctx, base.Key, func(fraction float64) { report(fraction * done) },
		func(object *objectReader) error { return state.readBase(ctx, d, object, o) })
	if err != nil {
		return nil, err
	}
	var excluded Point // the first entry after the target
	for f := range r.prefetch(ctx, segments) {
		if f.first > state.Index && excluded.Index != 0 {
			break
		}
		s, err := r.decodeSegment(ctx, d, f)
		if needed := f.Index > state.Index && excluded.Index == 0; err != nil && needed {
			return nil, state.replayError(r.root.Join(f.Key), err)
		} else if err != nil { // it was only read for comparison
			continue
		}
		if err = state.history.checkSegment(s); err == nil && excluded.Index == 0 {
			excluded, err = state.replay(s.entries, o)
		}
		if excluded.Index == 0 && state.Index == o.ToIndex {
			excluded.Index = state.Index + 1
		}
		if err != nil {
			return nil, explainReplay(r.root.Join(f.Key), err)
		}
		done += float64(f.Bytes)
		report(done)
	}
	if !o.ToTime.IsZero() {
		if err := r.checkTimeTarget(ctx, o.ToTime, state, excluded); err != nil {
			return nil, err
		}
	}
	return state, nil
}

func explainReplay(location string, err error) error {
	if failed, ok := errors.AsType[*raftnode.EntryError](err); ok {
		return errorf(fmt.Sprintf("--to-index %d restores the state before this entry", failed.Index-1), "%s: %w", location, err)
	}
	if isSplice(err) {
		return errorf("disks were reverted or copied; move the objects of one history out of the store, or choose an earlier state with --to-index",
			"%s: %w", location, err)
	}
	return fmt.Errorf("%s: %w", location, contentError(err))
}

// plan chooses the objects to read, and sets state.newest. It includes the segments that only overlap the needed
// ones, because they may contradict them.
func (r *Repository) plan(ctx context.Context, o LoadOptions, state *State) (base Object, segments []Object, err error) {
	if r.IsFile() {
		if o.hasTarget() || o.BaseIndex != 0 {
			err = errorf("name the store that has the log archive", "--to-index, --to-time and --base-index do not apply to a single file")
		}
		return Object{Key: r.file}, nil, err
	}
	t, err := r.selectTimeline(ctx, o)
	if err != nil {
		return base, nil, err
	}
	for _, b := range t.Bases {
		if !o.excludes(b.Point) && (o.BaseIndex == 0 || b.Index <= o.BaseIndex) {
			base = b
		}
	}
	if base.Key == "" {
		hint := listHint
		if o.Latest {
			hint = fmt.Sprintf("--latest chose epoch %d; for a target in an earlier epoch, use --from-epoch instead; %s", t.Epoch, listHint)
		}
		return base, nil, errorf(hint, "the target is before the oldest base backup, at %v", t.Bases[0].Point)
	}
	if segments, err = r.segmentsAfter(ctx, t.Incarnation, base.Index-1); err != nil {
		return base, nil, err
	}
	state.newest = lastRunTime(slices.Concat(t.Bases, segments))
	needed, err := follow(base.Point, segments).upTo(o, base, t.Bases)
	if err != nil || len(needed) == 0 && o.hasTarget() {
		return base, nil, err
	}
	end := max(base.Index, lastObject(needed).Index)
	return base, slices.DeleteFunc(segments, func(s Object) bool { return s.first > end }), nil
}

// upTo returns the segments that lead from base to the target.
func (c chain) upTo(o LoadOptions, base Object, bases []Object) ([]Object, error) {
	if o.reachedBy(base.Point) {
		return nil, nil
	}
	if i := slices.IndexFunc(c.segments, func(s Object) bool { return o.reachedBy(s.Point) }); i >= 0 {
		return c.segments[:i+1], nil
	}
	if i := slices.IndexFunc(bases, func(b Object) bool { return b.Index > c.end.Index }); i >= 0 && c.resumes == 0 {
		c.resumes = bases[i].Index + 1
	}
	switch {
	case c.resumes != 0:
		return nil, errorf(fmt.Sprintf("--to-index %d restores the state before the gap; %s", c.end.Index, listHint),
			"the archive has a gap: entries %d to %d are missing", c.end.Index+1, c.resumes-1)
	case o.hasTarget():
		return nil, errorf("omit the target to restore the newest state", "the target is after the end of the archive, at %v", c.end)
	}
	return c.segments, nil
}

// selectTimeline never guesses, because the newest incarnation may be a rehearsal (HF-24.8).
func (r *Repository) selectTimeline(ctx context.Context, o LoadOptions) (Timeline, error) {
	all, err := r.timelines(ctx)
	if err != nil {
		return Timeline{}, err
	}
	found := slices.DeleteFunc(slices.Clone(all), func(t Timeline) bool { return !o.matches(t.Incarnation) })
	switch {
	case len(found) == 0:
		return Timeline{}, errorf(listHint, "%s has no backup of the requested cluster and epoch, only of %s", r.root, describe(all))
	case found[0].ClusterID != found[len(found)-1].ClusterID:
		return Timeline{}, errorf("choose one with --cluster", "%s has backups of several clusters: %s", r.root, describe(found))
	case len(found) > 1 && !o.Latest:
		return Timeline{}, errorf("choose one with --from-epoch, or pass --latest if no rehearsal writes to this store",
			"%s has backups of several epochs: %s", r.root, describe(found))
	}
	return latest(found)
}

func describe(timelines []Timeline) string {
	parts := make([]string, len(timelines))
	for i, t := range timelines {
		parts[i] = fmt.Sprintf("cluster %s epoch %d (last base backup %s)", t.ClusterID, t.Epoch, FormatTime(t.newestBase().Time))
	}
	return strings.Join(parts, ", ")
}

func (s *State) readBase(ctx context.Context, d *decoder, object *objectReader, o LoadOptions) error {
	switch {
	case object.Kind != Base:
		return errorf("name the store that contains it", "the file is a log segment, not a base backup")
	case !o.matches(object.Incarnation):
		return errorf("check the file, --cluster and --from-epoch",
			"the backup is of another cluster or epoch: cluster %s, epoch %d", object.ClusterID, object.Epoch)
	}
	s.Point = Point{object.Index, object.Time}
	s.newest, s.history = cmp.Or(s.newest, s.Time), history{s.Index, []digest{object.Last}}
	return d.decode(ctx, object, func(content io.Reader) (err error) {
		_, s.Table, err = snapshot.ReadTable(content)
		return err
	})
}

// prefetchDepth hides the latency of a store. An hour of the archive has 1,800 segments by default.
const prefetchDepth = 16

type fetched struct {
	Object
	data []byte
	err  error
}

// prefetch downloads segments concurrently and yields them in order.
func (r *Repository) prefetch(ctx context.Context, segments []Object) iter.Seq[fetched] {
	return func(yield func(fetched) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var results []chan fetched
		for i := range segments {
			for _, segment := range segments[len(results):min(i+prefetchDepth, len(segments))] {
				result := make(chan fetched, 1)
				results = append(results, result)
				go func() { result <- r.fetch(ctx, segment, maxSegmentBytes) }()
			}
			if !yield(<-results[i]) {
				return
			}
		}
	}
}

func (r *Repository) fetch(ctx context.Context, o Object, maxBytes int64) fetched {
	src, _, err := r.store.Get(ctx, o.Key)
	if err != nil {
		return fetched{o, nil, err}
	}
	defer src.Close()
	data, err := io.ReadAll(io.LimitReader(src, maxBytes))
	return fetched{o, data, cmp.Or(ctx.Err(), err)}
}

// segment is a decoded log segment.
type segment struct {
	Header
	entries []raftnode.CommittedEntry
}

func (r *Repository) decodeSegment(ctx context.Context, d *decoder, f fetched) (s segment, err error) {
	object, err := newObjectReader(bytes.NewReader(f.data))
	if err = cmp.Or(f.err, err); err != nil {
		return s, err
	}
	if err := r.checkName(f.Key, object.Header); err != nil {
		return s, err
	}
	s.Header = object.Header
	err = d.decode(ctx, object, func(content io.Reader) (err error) {
		s.entries, err = readEntries(content, object.Header)
		return err
	})
	return s, err
}

func (s *State) replayError(location string, err error) error {
	if isDamaged(err) {
		return errorf(fmt.Sprintf("--to-index %d restores the state before this segment", s.Index), "%s: %w", location, err)
	}
	return fmt.Errorf("%s: %w", location, err)
}

// replay applies the entries that follow s.Index. It returns the first one after the target, or zero.
func (s *State) replay(entries []raftnode.CommittedEntry, o LoadOptions) (excluded Point, err error) {
	defer func() { // decoding and hashing can panic too
		if p := recover(); p != nil {
			err = &raftnode.EntryError{Index: s.Index, Panic: p, Commands: "its commands are unknown"}
		}
	}()
	var frames logcodec.Decoder
	for _, e := range entries {
		next := Point{e.Index, e.Appended}
		if e.Index <= s.Index {
			continue
		}
		if o.excludes(next) {
			return next, nil
		}
		s.Point = next
		s.history.add(e)
		if len(e.Frame) == 0 {
			continue
		}
		entry, err := frames.Decode(e.Frame)
		if err != nil {
			return Point{}, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		if _, err := raftnode.ApplyEntry(s.Table, e.Index, entry, true); err != nil {
			return Point{}, err
		}
		if e.Hash != 0 && s.Table.Hash() != e.Hash {
			return Point{}, fmt.Errorf("the state after entry %d differs from the one that the cluster had; the archive may mix two histories", e.Index)
		}
	}
	return Point{}, nil
}
