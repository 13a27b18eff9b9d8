package backup

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// unusedCheckTimeout is the longest that an unavailable store delays a bootstrap (HF-24.5).
const unusedCheckTimeout = 5 * time.Second

// CheckUnused returns an error if the store at url has backups, in which case no new cluster may be
// bootstrapped with it (HF-10.9). It only warns if it cannot tell. An empty url passes.
func CheckUnused(ctx context.Context, url string, openS3 store.OpenS3, log *slog.Logger) error {
	if url == "" {
		return nil
	}
	cluster, err := findClusterWithTimeout(ctx, url, openS3)
	if cluster != "" {
		return fmt.Errorf("--backup-url has backups of cluster %s, whose held locks a new cluster would grant again", cluster)
	}
	if err != nil && ctx.Err() == nil {
		log.Warn("bootstrapping although the backup store could not be checked for an earlier cluster", "error", err)
	}
	return context.Cause(ctx)
}

func findClusterWithTimeout(ctx context.Context, url string, openS3 store.OpenS3) (string, error) {
	location, err := store.Parse(url)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, unusedCheckTimeout)
	defer cancel()
	var cluster string
	done := make(chan error, 1)
	go func() { // a call to a network file system cannot be cancelled
		var findErr error
		cluster, findErr = findCluster(ctx, location, openS3)
		done <- findErr
	}()
	select {
	case err := <-done:
		return cluster, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// findCluster returns the ID of a cluster that has a base backup in the store at location, or "".
func findCluster(ctx context.Context, location store.Location, openS3 store.OpenS3) (string, error) {
	s, err := location.Open(ctx, openS3)
	if err != nil {
		return "", err
	}
	found, err := (&Repository{store: s, root: location}).findTimelines(ctx)
	if len(found) == 0 {
		return "", err
	}
	return found[0].ClusterID, nil
}
