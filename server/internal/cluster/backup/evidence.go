package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// The store remembers what reverted disks have forgotten: how far the log went, and which epochs have run
// (HF-24.13). Witness reads it before a node votes, and Scheduler.examine before the node writes to it.
//
// A later epoch may be a rehearsal. A leader that sees one appear while it has a quorum records that its own
// epoch has outlived it, in an object that makes its nodes ignore that epoch:
//
//	CLUSTER/epoch-EPOCH/outlived-LATER

const (
	evidenceSource = "backup store"
	outlivedPrefix = "outlived-"
	// leaderWait is how long a starting node that has found a later epoch waits for a leader of its own.
	leaderWait = 2 * time.Second
)

// contents is the recent part of what a store holds for one incarnation.
type contents struct {
	bases    []Object
	start    Point    // a point that the archive should continue, or zero if there is no base backup
	segments []Object // those after start; see segmentsAfter
}

func (c contents) newestBase() Object { return lastObject(c.bases) }
func (c contents) last() Object       { return lastObject(c.bases, c.segments) }

// recent lists the segments after the last base backup but one, because they may not have reached the last yet.
// If from is above 1 and earlier, it starts there.
func (r *Repository) recent(ctx context.Context, in Incarnation, from uint64) (c contents, err error) {
	if c.bases, err = r.objects(ctx, in, Base, 0); err != nil {
		return c, err
	}
	if n := len(c.bases); n > 0 {
		c.start = c.bases[max(n-2, 0)].Point
		if from > 1 && from < c.start.Index {
			c.start = Point{Index: max(from, c.bases[0].Index)}
		}
	}
	c.segments, err = r.segmentsAfter(ctx, in, c.start.Index)
	return c, err
}

// laterEpochs returns the later epochs that have a base backup, except those with an outlived marker. The marker
// of a restore does not count, because its node may never have started.
func (r *Repository) laterEpochs(ctx context.Context, in Incarnation) ([]Timeline, error) {
	epochs, err := r.epochs(ctx, in.ClusterID+"/", epochPrefix, true)
	if err != nil || len(epochs) == 0 || slices.Max(epochs) <= in.Epoch {
		return nil, err
	}
	outlived, err := r.epochs(ctx, in.root(), outlivedPrefix, false)
	if err != nil {
		return nil, err
	}
	later := slices.DeleteFunc(epochs, func(epoch uint32) bool { return epoch <= in.Epoch || slices.Contains(outlived, epoch) })
	return r.timelinesOf(ctx, in.ClusterID, later)
}

// successor returns the evidence that one of the later epochs has replaced the incarnation whose last object is
// given, or zero. The writers of format 1 may not have left markers, so their dates have to decide.
func (r *Repository) successor(ctx context.Context, last Object, later []Timeline) (rollback.Evidence, error) {
	for _, t := range later {
		if last.Time.After(t.Bases[0].Time) && !inFuture(last.Time) {
			h, err := r.header(ctx, last.Key)
			if err != nil && !isDamaged(err) {
				return rollback.Evidence{}, err
			}
			if h.format < chainedFormat {
				continue
			}
		}
		return rollback.Evidence{Source: evidenceSource, Kind: rollback.Diverged, Detail: fmt.Sprintf(
			"the later epoch %d has run and written %s", t.Epoch, r.root.Join(t.root()))}, nil
	}
	return rollback.Evidence{}, nil
}

// Witness returns the store at url as a source of evidence for a starting node.
func Witness(url string, openBucket store.OpenBucket) rollback.Witness {
	return rollback.Witness{Name: "the backup store", Ask: func(ctx context.Context, self rollback.Self) (rollback.Evidence, error) {
		evidence, err := withStore(ctx, url, openBucket, func(r *Repository) (rollback.Evidence, error) {
			return r.testify(ctx, Incarnation{self.Incarnation.ClusterID, self.Incarnation.Epoch})
		})
		if evidence.Kind == rollback.Diverged {
			// Its cluster may be running, and not have seen a rehearsal yet. Its leader then cancels ctx.
			sleep.For(ctx, leaderWait)
			if errors.Is(ctx.Err(), context.Canceled) {
				return rollback.Evidence{}, ctx.Err()
			}
		}
		return evidence, err
	}}
}

func (r *Repository) testify(ctx context.Context, in Incarnation) (rollback.Evidence, error) {
	found, err := r.recent(ctx, in, 0)
	if err != nil {
		return rollback.Evidence{}, err
	}
	later, err := r.laterEpochs(ctx, in)
	if err != nil {
		return rollback.Evidence{}, err
	}
	last := found.last()
	if evidence, err := r.successor(ctx, last, later); evidence.Kind != 0 || err != nil || last.Key == "" {
		return evidence, err
	}
	return rollback.Evidence{Source: evidenceSource, Kind: rollback.Committed, Index: last.Index,
		Detail: fmt.Sprintf("%s reaches index %d", r.root, last.Index)}, nil
}

// role says what a node can conclude from the store. A stopping node cannot commit a barrier.
type role struct{ leading, stopping bool }

var (
	asFollower         = role{}
	asLeader           = role{leading: true}
	asStoppingFollower = role{stopping: true}
	asStoppingLeader   = role{leading: true, stopping: true}
)

// errUnverified means that the store is ahead of a node that cannot tell whether its cluster is current.
var errUnverified = errors.New("the backup store is ahead of this node")

// examine lists the store, and returns an error unless this node may add to it. It reports any evidence that the
// cluster is behind its own past, which stops the node.
func (s *Scheduler) examine(ctx context.Context, as role) (contents, error) {
	seen := s.seenBase.Load()
	found, err := s.repo.recent(ctx, s.config.Source.incarnation(), s.holdFrom.Load())
	// A volume that is mounted late replaces the directory that the node has examined.
	familiar := seen > 0 && found.newestBase().Index >= seen
	if err == nil {
		err = s.checkHistory(ctx, as, familiar, found)
	}
	if err == nil {
		err = s.checkEpochs(ctx, as, familiar, found.last())
	}
	if err == nil {
		s.seenBase.Store(found.newestBase().Index)
	}
	return found, err
}

// checkHistory compares the end of the archive with this node's log.
func (s *Scheduler) checkHistory(ctx context.Context, as role, familiar bool, found contents) error {
	source, last := s.config.Source, found.last()
	if ahead := last.Index > source.Node.AppliedIndex(); ahead && as.stopping && !familiar {
		return errUnverified
	} else if ahead && !as.stopping {
		if err := source.Barrier(ctx); err != nil { // the objects were listed first, so the cluster must have their entries
			return err
		}
		if applied := source.Node.AppliedIndex(); last.Index > applied {
			return s.diverged("%s reaches index %d, but the cluster is at index %d", s.repo.root, last.Index, applied)
		}
	}
	const otherHistory = "%s has another entry at index %d than this node's log"
	segment := lastObject(found.segments)
	if own, ok := source.entry(segment.Index); ok && own.Appended.UnixMilli() != segment.Time.UnixMilli() {
		return s.diverged(otherHistory, s.repo.root.Join(segment.Key), segment.Index)
	}
	if own, ok := source.entry(last.Index); ok {
		h, err := s.repo.header(ctx, last.Key)
		if h.Last.contradicts(digestOf(own)) {
			return s.diverged(otherHistory, s.repo.root.Join(last.Key), last.Index)
		}
		if err != nil && !errors.As(err, new(Error)) { // an invalid object proves nothing, and must not stop the backups
			return err
		}
	}
	return nil
}

// checkEpochs looks for later epochs. One that was there when this process first read the store has replaced its
// own. last is the last object of its own.
func (s *Scheduler) checkEpochs(ctx context.Context, as role, familiar bool, last Object) error {
	in := s.config.Source.incarnation()
	later, err := s.repo.laterEpochs(ctx, in)
	if err != nil || len(later) == 0 {
		return err
	}
	if !familiar {
		switch evidence, err := s.repo.successor(ctx, last, later); {
		case err != nil:
			return err
		case evidence.Kind != 0 && as == asLeader:
			return s.diverged("%s", evidence.Detail)
		case evidence.Kind != 0: // the leader may know better
			return errUnverified
		}
	}
	if !as.leading {
		return nil
	}
	for _, t := range later {
		s.config.Logger.Warn("a later epoch writes to the backup store; stop this cluster unless that is a rehearsal", "epoch", t.Epoch)
		key := fmt.Sprint(in.root(), outlivedPrefix, t.Epoch)
		err := s.repo.putBytes(ctx, key, fmt.Appendf(nil, "Epoch %d had a quorum after epoch %d had started.\n", in.Epoch, t.Epoch))
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return writeError(s.repo.root.Join(key), err)
		}
	}
	return nil
}

func (s *Scheduler) diverged(format string, args ...any) error {
	detail := fmt.Sprintf(format, args...)
	s.seenBase.Store(0)
	s.config.Report(rollback.Evidence{Source: evidenceSource, Kind: rollback.Diverged, Detail: detail})
	return errors.New("the data directories were reverted or copied: " + detail)
}

// checkSameStore examines the store again unless it is known to have the leader's base backup. Only a directory
// is asked, because only that can be replaced by a mount.
func (s *Scheduler) checkSameStore(ctx context.Context) error {
	if base := s.current().base; base.Key != "" && s.seenBase.Load() > 0 {
		if s.config.Location.Path() == "" {
			return nil
		}
		if file, _, err := s.repo.store.Get(ctx, base.Key); err == nil {
			return file.Close()
		}
	}
	_, err := s.examine(ctx, asLeader)
	return err
}

// watchStore is the leader's frequent, cheap look for new evidence.
func (s *Scheduler) watchStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	if err := s.checkSameStore(ctx); err != nil {
		return err
	}
	later, err := s.repo.laterEpochs(ctx, s.config.Source.incarnation())
	if err != nil || len(later) == 0 {
		return err
	}
	_, err = s.examine(ctx, asLeader)
	return err
}
