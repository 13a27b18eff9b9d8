// Package rehearsal proves that a backup can be restored, by starting a node from it. It is separate from
// package backup, which the node imports.
package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const (
	readyTimeout = 2 * time.Minute // for the restored node to become ready
	pollInterval = 20 * time.Millisecond
)

// Run restores state to a temporary directory, waits until a node on it is ready, and deletes it. The node
// knows no peer and no store, and grants nothing (HF-24.10). Run chooses the epoch as a restore from repo with
// opts would, and fails where that would. It consumes state.Table.
func Run(ctx context.Context, repo *backup.Repository, state *backup.State, opts recovery.Options) error {
	known, err := repo.KnownEpoch(ctx, state)
	if err != nil && !repo.IsFile() {
		return err
	}
	dir, err := os.MkdirTemp("", "holdfast-rehearsal-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	opts.Dir, opts.Grace, opts.KnownEpoch = dir, recovery.MaxGrace, known
	if _, err := recovery.Run(ctx, state.RecoverySource(), opts); err != nil {
		return err
	}
	state.Table = nil // the node loads its own copy
	ctx, cancel := context.WithTimeoutCause(ctx, readyTimeout, fmt.Errorf("the node was not ready within %v", readyTimeout))
	defer cancel()
	node, err := serve.Start(ctx, serve.Config{
		Dir: dir, EncryptionKey: opts.Key, ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", Authenticate: true,
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	defer node.Kill()
	for !node.Ready() {
		select {
		case <-time.After(pollInterval):
		case <-node.Done():
			return cmp.Or(node.Wait(), errors.New("the node stopped"))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
