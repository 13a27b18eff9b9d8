package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// Location returns the location of the store.
func (s *Scheduler) Location() store.Location { return s.config.Location }

// Probe tests whether this node could write backups if it were the leader, and reports whether it finds a base
// backup that reaches index (HF-26.9). On the leader, it also fails if findDamage finds any.
//
// In a directory, it creates a file and deletes it. In a bucket, which may keep deleted objects or forbid
// their deletion, it leaves one small object. A bucket checks the permission before it refuses to replace that.
func (s *Scheduler) Probe(ctx context.Context, index uint64) (found bool, err error) {
	in, isDirectory := s.config.Source.incarnation(), s.config.Location.Path() != ""
	if in.ClusterID == "" {
		return false, errors.New("the node has not received the cluster's state yet")
	}
	key := in.dir(Base) + "probe"
	if isDirectory {
		key += "-" + rand.Text()
	}
	err = s.repo.createTwice(ctx, key)
	if isDirectory && err == nil {
		err = s.repo.store.Delete(ctx, key)
	}
	if err != nil {
		return false, err
	}
	bases, err := s.repo.objects(ctx, in, Base, index)
	if st := s.current(); err == nil && len(bases) > 0 && st.base.Key != "" {
		var damage error
		if damage, err = s.findDamage(ctx, st); damage != nil {
			err = fmt.Errorf("%w; it takes a new base backup within a minute", damage)
		}
	}
	return len(bases) > 0, err
}

// createTwice succeeds if the store refuses to replace the object at key, which may exist already.
func (r *Repository) createTwice(ctx context.Context, key string) error {
	for range 2 {
		err := r.putBytes(ctx, key, fmt.Appendf(nil, "written by holdfast cluster doctor (%s)\n", rand.Text()))
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return errors.New("the store ignores the condition of a write, such as If-None-Match, so two restores could take the same epoch")
}

var (
	errBaseLost = errors.New("the newest base backup is truncated or missing from the store")
	errOtherKey = errors.New("the newest base backup is not encrypted with a key of this node")
)

// findDamage returns the reason why the state that the leader has stored cannot be restored with its key, or nil.
// It reads only listings and one header. st must precede the call, because the archiver keeps writing.
func (s *Scheduler) findDamage(ctx context.Context, st schedulerState) (damage, err error) {
	in, location := s.config.Source.incarnation(), s.repo.root.Join(st.base.Key)
	bases, err := s.repo.objects(ctx, in, Base, st.base.Index)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(bases, func(o Object) bool { return o.Key == st.base.Key && o.Bytes == st.base.Bytes }) {
		return fmt.Errorf("%w: %s", errBaseLost, location), nil
	}
	segments, err := s.repo.segmentsAfter(ctx, in, st.base.Index)
	if err != nil {
		return nil, err
	}
	if end := follow(st.base.Point, segments).end.Index; end < st.restorable {
		return fmt.Errorf("archived log entries from index %d are missing from the store", end+1), nil
	}
	header, err := s.repo.header(ctx, st.base.Key)
	if isDamaged(err) {
		return fmt.Errorf("%w: %s", errBaseLost, location), nil
	}
	if err != nil || !s.config.Source.Key.Enabled() {
		return nil, err
	}
	keys, err := s.config.Source.Key.IDs()
	if err == nil && !slices.Contains(keys, header.WrappingKey) {
		return fmt.Errorf("%w: %s", errOtherKey, location), nil
	}
	return nil, err
}
