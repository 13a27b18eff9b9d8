package serve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// Nodes that have all lost their data look like a new installation. A cluster that they bootstrapped
// would grant held locks at once, with tokens from 1. They therefore look for what the old cluster has
// left: members that are not in Config.Join, such as standbys, and backups (HF-10.9).

// storeCheckTimeout is the longest that an unavailable backup store delays a bootstrap (HF-24.5).
const storeCheckTimeout = 5 * time.Second

// bootstrapGuard notes whether a cluster dials this node during discovery. It never forgets one, because a
// member that has stopped dialing may have been promoted or cut off.
type bootstrapGuard struct {
	contactedBy <-chan string
	listenUntil time.Time
	cluster     string // received from contactedBy
}

// objection returns the reason why this node must not take part in a bootstrap now, or nil.
func (g *bootstrapGuard) objection() error {
	select {
	case g.cluster = <-g.contactedBy:
	default:
	}
	if g.cluster != "" {
		return fmt.Errorf("cluster %s expects a member at this address; add one of its members to --join, or promote its standbys; "+
			"to create a new cluster, stop all old nodes and restart this one", g.cluster)
	}
	if time.Now().Before(g.listenUntil) {
		return errors.New("listening for members of an existing cluster")
	}
	return nil
}

// checkStoreUnused returns an error if the backup store has backups. It only warns if it cannot tell.
func (s *Server) checkStoreUnused(ctx context.Context) error {
	if s.config.Backup.URL == "" {
		return nil
	}
	cluster, err := s.findBackedUpCluster(ctx)
	if cluster != "" {
		return fmt.Errorf("--backup-url has backups of cluster %s, whose fencing tokens a new cluster would reuse", cluster)
	}
	if err != nil && ctx.Err() == nil {
		s.log.Warn("bootstrapping although the backup store could not be checked for an earlier cluster", "error", err)
	}
	return context.Cause(ctx)
}

const usedStoreHint = "empty the data directory of one node and run holdfast backup restore there, or give the new cluster its own --backup-url"

func (s *Server) findBackedUpCluster(ctx context.Context) (string, error) {
	location, err := store.Parse(s.config.Backup.URL)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, storeCheckTimeout)
	defer cancel()
	var cluster string
	done := make(chan error, 1)
	go func() { // a call to a network file system cannot be cancelled
		var findErr error
		cluster, findErr = backup.FindCluster(ctx, location, s.config.OpenS3)
		done <- findErr
	}()
	select {
	case err := <-done:
		return cluster, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
