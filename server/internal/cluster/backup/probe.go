package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// Location returns the location of the store.
func (s *Scheduler) Location() store.Location { return s.config.Location }

// Probe tests whether this node could write backups if it were the leader, and reports whether it finds a base
// backup that reaches index (HF-26.9).
//
// In a directory, it creates a file and deletes it. In S3, where a bucket may keep deleted objects or forbid
// their deletion, it leaves one small object. S3 checks the permission before it refuses to replace that.
func (s *Scheduler) Probe(ctx context.Context, index uint64) (found bool, err error) {
	in, isDirectory := s.config.Source.incarnation(), s.config.Location.Path() != ""
	if in.ClusterID == "" {
		return false, errors.New("the node has not received the cluster's state yet")
	}
	key := in.dir(Base) + "probe"
	if isDirectory {
		key += "-" + rand.Text()
	}
	err = s.repo.store.Put(ctx, key, func(dst io.Writer) error {
		_, err := io.WriteString(dst, "written by holdfast cluster doctor\n")
		return err
	})
	if isDirectory && err == nil {
		err = s.repo.store.Delete(ctx, key)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return false, err
	}
	bases, err := s.repo.objects(ctx, in, Base, index)
	return len(bases) > 0, err
}
