package sharding

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// HF-31.16: the holder never contacts the member again, so only the directory can reveal the revert.
func TestRevertedMemberProtectsForgottenHolder(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{Clusters: 2, Config: devcluster.Config{Nodes: 1, ServerArgs: []string{"--grace-period=8s"}}}).start()
	directory, member := b.clusters[0], b.clusters[1]
	node, copied := member.Nodes[0], filepath.Join(b.dir, "copy")
	locks := holdfastv1connect.NewLockServiceClient(rpcclient.New(member.AdminClient(), node.ClientURL))
	acquire := func(ctx context.Context) (*v1.AcquireResponse, error) {
		return locks.Acquire(ctx, &v1.AcquireRequest{Namespace: "billing", Name: "job"})
	}
	b.cli(directory, "namespace", "create", "billing", "--cluster", "c2")
	node.Stop(b.ctx())
	b.must(os.CopyFS(copied, os.DirFS(node.Dir)))
	b.restart(node)
	b.eventually(func(ctx context.Context) error {
		res, err := acquire(ctx)
		if res.GetGrant() == nil {
			return errors.Join(err, errors.New("no grant"))
		}
		return nil
	})
	b.cli(directory, "namespace", "create", "other", "--cluster", "c2") // which polls the member

	node.Kill()
	b.must(os.RemoveAll(node.Dir))
	b.must(os.Rename(copied, node.Dir))
	b.restart(node)
	b.eventually(func(ctx context.Context) error {
		res, err := acquire(ctx)
		if res.GetGrant() != nil {
			b.Fatalf("granted the lock again: %v", res)
		}
		return err
	})
	if log, err := os.ReadFile(node.LogFile); !bytes.Contains(log, []byte("the directory has seen this cluster at index")) {
		t.Errorf("the log does not report the revert: %v\n%s", err, log)
	}
}

// HF-31.17: the directory cluster has no backup store, so only the member can reveal the revert.
func TestRevertedDirectoryDoesNotServeMovedNamespace(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, devcluster.GroupConfig{Clusters: 2, Config: devcluster.Config{Nodes: 1}}).start()
	directory := b.clusters[0]
	node, copied := directory.Nodes[0], filepath.Join(b.dir, "copy")
	locks := holdfastv1connect.NewLockServiceClient(rpcclient.New(directory.AdminClient(), node.ClientURL))
	b.cli(directory, "namespace", "create", "billing", "--cluster", "c1")
	node.Stop(b.ctx())
	b.must(os.CopyFS(copied, os.DirFS(node.Dir)))
	b.restart(node)
	b.cli(directory, "namespace", "move", "billing", "--to", "c2")

	node.Kill()
	b.must(os.RemoveAll(node.Dir))
	b.must(os.Rename(copied, node.Dir))
	b.must(node.Start())
	b.eventually(func(ctx context.Context) error {
		if res, _ := locks.Acquire(ctx, &v1.AcquireRequest{Namespace: "billing", Name: "job"}); res.GetGrant() != nil {
			b.Fatalf("granted a lock in the moved namespace: %v", res)
		}
		log, err := os.ReadFile(node.LogFile)
		if !bytes.Contains(log, []byte("cannot be used after a rollback: member cluster: cluster c2 has version")) {
			return errors.Join(err, errors.New("the node has not stopped"))
		}
		return nil
	})
}
