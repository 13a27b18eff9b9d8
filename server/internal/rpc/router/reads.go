package router

import (
	"context"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// WaitLinearizable blocks until the local lock table includes every command that was committed
// before the call, so that a subsequent local read is linearizable (HF-9.1).
func (r *Router) WaitLinearizable(ctx context.Context) *v1.Error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	start := time.Now()
	index, err := r.reads.readIndex(ctx)
	if err != nil {
		return err
	}
	if err := r.WaitApplied(ctx, index); err != nil {
		return err
	}
	r.syncedAt.Store(&start)
	return nil
}

// SyncedWithin reports whether the local lock table is known to lag the leader's by at most d.
func (r *Router) SyncedWithin(d time.Duration) bool {
	at := r.syncedAt.Load()
	return at != nil && time.Since(*at) <= d
}

// ConfirmLeadership is like WaitLinearizable, but succeeds only if this node was the leader at some
// point during the call.
func (r *Router) ConfirmLeadership(ctx context.Context) *v1.Error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	index, err := r.readBarrier(ctx)
	if err != nil {
		return err
	}
	return r.WaitApplied(ctx, index)
}

// ServeReadIndex commits a read barrier for a follower and returns its index.
func (r *Router) ServeReadIndex(ctx context.Context) (uint64, *v1.Error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	index, err := r.readBarrier(ctx)
	if err == nil {
		// The follower cannot apply the barrier until it learns the new commit index.
		r.Node.Announce()
	}
	return index, err
}

// WaitApplied blocks until this node has applied an entry and reported it to its observers.
func (r *Router) WaitApplied(ctx context.Context, index uint64) *v1.Error {
	if err := r.Node.WaitApplied(ctx, index); err != nil {
		return r.applyTimeoutError(index)
	}
	return nil
}

// readBarrier commits an empty batch on this node and returns its log index.
func (r *Router) readBarrier(ctx context.Context) (uint64, *v1.Error) {
	committed, err := r.Proposer.Submit(ctx, proposer.Batch{})
	if err != nil {
		return 0, r.submitError(err)
	}
	return committed.Index, nil
}

// readBatcher lets concurrent reads share a read barrier. One barrier is in flight at a time.
//
// For example, read A starts barrier 1, and reads B and C arrive while it is in flight. They cannot
// use barrier 1, because a later write may have completed before they arrived. They share barrier
// 2, which starts when barrier 1 finishes.
type readBatcher struct {
	router *Router

	mu      sync.Mutex
	running bool       // whether the run goroutine is active
	next    *readRound // the round that new reads join; its barrier has not started
}

// readRound is a set of reads that share one barrier.
type readRound struct {
	done  chan struct{} // closed after index and err are set
	index uint64
	err   *v1.Error
}

// readIndex returns a log index that was committed after readIndex was called.
func (b *readBatcher) readIndex(ctx context.Context) (uint64, *v1.Error) {
	b.mu.Lock()
	round := b.next
	if round == nil {
		round = &readRound{done: make(chan struct{})}
		b.next = round
	}
	if !b.running {
		b.running = true
		go b.run()
	}
	b.mu.Unlock()
	select {
	case <-round.done:
		return round.index, round.err
	case <-ctx.Done():
		return 0, b.router.commitTimeoutError()
	}
}

// run executes rounds until no read is waiting.
func (b *readBatcher) run() {
	for {
		b.mu.Lock()
		round := b.next
		b.next = nil
		b.running = round != nil
		b.mu.Unlock()
		if round == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
		panicErr := b.router.recoverPanic("read index", func() { round.index, round.err = b.router.fetchReadIndex(ctx) })
		if panicErr != nil {
			round.err = panicErr
		}
		cancel()
		close(round.done)
	}
}

// fetchReadIndex obtains the index of a new read barrier from the leader, with retries.
func (r *Router) fetchReadIndex(ctx context.Context) (uint64, *v1.Error) {
	retry := r.newRetrier()
	for {
		index, err := r.attemptReadIndex(ctx)
		if err == nil {
			return index, nil
		}
		if !retry.next(ctx, err) {
			if err.GetReason() == apierror.OutcomeUnknown {
				err = r.commitTimeoutError() // A read has no effect, so its outcome is never in doubt.
			}
			return 0, err
		}
	}
}

func (r *Router) attemptReadIndex(ctx context.Context) (uint64, *v1.Error) {
	if r.Proposer.IsLeader() {
		return r.readBarrier(ctx)
	}
	addr := r.remoteLeaderAddr()
	if addr == "" {
		return 0, NoQuorumError()
	}
	resp, err := r.Peers.Client(addr).ReadIndex(r.cancelOnLeaderChange(ctx, addr), &peerv1.ReadIndexRequest{})
	if err != nil {
		return 0, r.peerError(err)
	}
	return resp.GetIndex(), nil
}
