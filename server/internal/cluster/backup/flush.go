package backup

import (
	"context"
	"errors"
	"io"
	"iter"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// A shutdown waits for flushStallTimeout if the store does not respond, and for flushTimeout if it is slow.
const (
	flushStallTimeout = 4 * time.Second
	flushTimeout      = 30 * time.Second
)

var errFlushTimeout = errors.New("the backup store is too slow or does not respond")

// Flush uploads the applied entries that the store lacks, for a node that is stopping (HF-24.4). It needs no
// quorum. The context of Run must have ended. led says whether the node was the leader until then.
func (s *Scheduler) Flush(led bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.flush(ctx, led) }() // a call to a network file system cannot be cancelled
	for calls, advanced := s.store.calls.Load(), time.Now(); ctx.Err() == nil && time.Since(advanced) < flushStallTimeout; {
		select {
		case err := <-done:
			return err
		case <-time.After(pollInterval):
		}
		if now := s.store.calls.Load(); now != calls {
			calls, advanced = now, time.Now()
		}
	}
	return errFlushTimeout
}

func (s *Scheduler) flush(ctx context.Context, led bool) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	archiving, held := s.config.ArchiveInterval > 0, s.holdFrom.Load()
	if s.config.Source.incarnation().ClusterID == "" || !led && (!archiving || s.seenBase.Load() > 0 && held >= s.config.Source.Node.AppliedIndex()) {
		return nil
	}
	role := asStoppingFollower
	if led {
		role = asStoppingLeader
		s.hasLed.Store(true)
	}
	a := &archiver{Scheduler: s}
	found, err := a.examine(ctx, role)
	if errors.Is(err, errUnverified) {
		return nil // a node that is behind the archive has nothing to add to its end
	}
	if err == nil && archiving {
		var restorable bool
		if restorable, err = a.complete(ctx, found); err == nil && !restorable && led {
			source := s.config.Source
			source.Barrier = func(context.Context) error { return nil }
			err = source.export(ctx, func(float64) {}, func(h Header, write func(io.Writer) error) error {
				return writeError(s.repo.root.Join(h.key()), s.repo.store.Put(ctx, h.key(), write))
			})
		}
	}
	if err == nil && led && s.ledger != nil {
		err = s.repo.saveLedger(ctx, s.ledger)
	}
	return err
}

// countingStore counts the calls that begin, which shows that a sequence of them makes progress.
type countingStore struct {
	store.Store
	calls atomic.Uint64
}

func (s *countingStore) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	s.calls.Add(1)
	return s.Store.Put(ctx, key, write)
}

func (s *countingStore) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	s.calls.Add(1)
	return s.Store.Get(ctx, key)
}

func (s *countingStore) List(ctx context.Context, dir, after string) iter.Seq2[store.Child, error] {
	s.calls.Add(1)
	return s.Store.List(ctx, dir, after)
}
