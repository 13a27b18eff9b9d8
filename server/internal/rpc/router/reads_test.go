package router

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// HF-9.1: a barrier serves the reads that arrived before it was submitted, and no later ones.
func TestReadsShareBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.Leading.Store(true)
		committed := uint64(0)
		node.OnSubmit = func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
			if len(b.Commands) != 0 {
				t.Error("the read barrier contains commands")
			}
			committed++
			index := committed
			time.Sleep(10 * time.Millisecond)
			return proposer.Response{Index: index}, nil
		}
		router := newTestRouter(node)
		indexes := make([]uint64, 50)
		var wg sync.WaitGroup
		for i := range indexes {
			wg.Go(func() {
				var err *v1.Error
				if indexes[i], err = router.reads.readIndex(t.Context()); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		wg.Wait()
		if indexes[0] != 1 || indexes[1] != 2 || indexes[49] != 2 || committed != 2 {
			t.Errorf("got indexes %v from %d barriers, want [1 2 2 ...] from 2", indexes, committed)
		}
	})
}

// Without the announcement, a follower's read on an idle cluster would wait for the next heartbeat.
func TestServeReadIndexAnnouncesCommit(t *testing.T) {
	node := &rpctest.Node{}
	node.Leading.Store(true)
	node.OnSubmit = func(context.Context, proposer.Batch) (proposer.Response, error) {
		if node.Announced.Load() > 0 {
			t.Error("announced before the barrier was committed, or for a local read")
		}
		return proposer.Response{Index: 7}, nil
	}
	router := newTestRouter(node)
	if _, detail := router.fetchReadIndex(t.Context()); detail != nil {
		t.Fatal(detail)
	}
	got, err := router.ServeReadIndex(t.Context())
	if err != nil || got != 7 || node.Announced.Load() != 1 {
		t.Errorf("got %v, %v; announced %d times", got, err, node.Announced.Load())
	}
}

func TestPanicInReadIndexFailsTheRead(t *testing.T) {
	node := &rpctest.Node{OnSubmit: func(context.Context, proposer.Batch) (proposer.Response, error) { panic("injected") }}
	node.Leading.Store(true)
	router := newTestRouter(node)
	for range 2 {
		if err := router.WaitLinearizable(t.Context()); err.GetReason() != apierror.Internal {
			t.Errorf("got %v, want INTERNAL", err)
		}
	}
}
