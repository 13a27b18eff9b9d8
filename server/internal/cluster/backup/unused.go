package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// unusedCheckTimeout bounds one attempt to read the store before a bootstrap.
const unusedCheckTimeout = 5 * time.Second

// CheckUnused returns an Error unless the store at url can be read and has no backups. Only then may a new
// cluster be bootstrapped with it (HF-10.9). An empty url passes.
func CheckUnused(ctx context.Context, url string, openBucket store.OpenBucket) error {
	if url == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unusedCheckTimeout)
	defer cancel()
	found, err := withStore(ctx, url, openBucket, func(r *Repository) ([]Timeline, error) { return r.findTimelines(ctx) })
	const unreadable = "--backup-url cannot be read, so it may have the backups of an earlier cluster: %w"
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errorf("mount the volume that has the backups or, for a new cluster, create the directory", unreadable, err)
	case err != nil:
		return errorf("make the store available, or correct --backup-url and its credentials", unreadable, err)
	case len(found) > 0:
		return errorf("empty the data directory of one node and run holdfast backup restore there, or give the new cluster its own --backup-url",
			"--backup-url has backups of cluster %s, whose held locks a new cluster would grant again", found[0].ClusterID)
	}
	return nil
}

// withStore calls read with the store at url, and returns when ctx ends at the latest. A directory must exist,
// because one that is not mounted yet would pass for an empty store.
func withStore[T any](ctx context.Context, url string, openBucket store.OpenBucket, read func(*Repository) (T, error)) (zero T, err error) {
	location, err := store.Parse(url)
	if err != nil {
		return zero, err
	}
	var result T
	done := make(chan error, 1)
	go func() { // a call to a network file system cannot be cancelled
		s, err := location.Open(ctx, openBucket)
		if err == nil && location.Path() != "" {
			_, err = os.Stat(location.Path())
		}
		if err == nil {
			result, err = read(&Repository{store: s, root: location})
		}
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}
