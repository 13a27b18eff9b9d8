package peers

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	sdk "github.com/holdfast-dev/holdfast/sdk-go"
)

// holdfast runs a three-node cluster and locks with the Go SDK's default settings.
type holdfast struct {
	version string
	cluster *cluster.Cluster
}

func (h *holdfast) describe() results.Peer {
	return results.Peer{Name: results.Holdfast, Version: h.version,
		Durability: "fsync on a majority of 3 nodes"}
}

func (h *holdfast) start(ctx context.Context, s *environment) (err error) {
	if out, err := exec.CommandContext(ctx, s.Binary, "version").Output(); err == nil {
		h.version = strings.Fields(string(out) + " holdfast unknown")[1]
	}
	h.cluster, err = cluster.StartIn(ctx, s.group, s.Binary, s.dir)
	return err
}

func (h *holdfast) connect(ctx context.Context, callers int, contended bool, prefix string) (lockFunc, func(), error) {
	n := sharedClients(callers)
	if contended {
		n = callers
	}
	clients := make([]*sdk.Client, n)
	closeAll := func() {
		closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		for _, c := range clients {
			if c != nil {
				_ = c.Close(closeCtx) // On failure, the session expires.
			}
		}
	}
	for i := range clients {
		c, err := sdk.New(ctx, sdk.Endpoints(h.cluster.Endpoints()...))
		if err != nil {
			return nil, closeAll, err
		}
		clients[i] = c
	}
	locks := make([]*sdk.Lock, callers)
	for i := range locks {
		locks[i] = clients[i%n].Lock(lockName(prefix, i, contended))
	}
	return func(ctx context.Context, caller int) (func(context.Context) error, error) {
		handle, err := locks[caller].Acquire(ctx)
		if err != nil {
			return nil, err
		}
		return handle.Release, nil
	}, closeAll, nil
}
