package holdfast

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/balance"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

const (
	// A change of membership applies after groupQuietPeriod without another, or else after maxGroupDelay.
	groupQuietPeriod = time.Second
	maxGroupDelay    = 10 * time.Second

	groupPollInterval = time.Second // thaws and expiring tombstones produce no event
)

// member is one membership of a group, which lasts as long as its permit. The goroutine of run makes all
// decisions and reads. One more goroutine watches the group, and each attempt at a partition has its own.
type member struct {
	*Group
	permit *Handle
	fn     func(context.Context, int, *Handle) error
	log    *slog.Logger

	tasks   sync.WaitGroup
	updates chan func() // see post
	leave   context.CancelFunc
	leaving <-chan struct{}
	failed  sync.Once
	failure error // read only after tasks have finished

	// Only the goroutine of run uses the remaining fields.
	share     *balance.Share
	stops     map[int]context.CancelFunc // by partition
	changedAt time.Time                  // of the oldest membership change that has not been applied; zero if none
	settled   *time.Timer                // fires when the members must be read
	pollDue   *time.Timer                // fires when the partitions may be listed again
}

func newMember(g *Group, permit *Handle, fn func(context.Context, int, *Handle) error) *member {
	return &member{Group: g, permit: permit, fn: fn, log: g.c.log.With("group", g.name),
		updates: make(chan func()), stops: map[int]context.CancelFunc{},
		share:   balance.NewShare(g.partitions, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))),
		settled: time.NewTimer(maxTimeout), pollDue: time.NewTimer(0)}
}

// run returns once the membership is over and all its partitions are released.
func (m *member) run(ctx context.Context) (rejoin bool, err error) {
	active, leave := context.WithCancel(ctx)
	m.leave, m.leaving = leave, active.Done()
	m.tasks.Go(func() { m.watch(active) })
	for active.Err() == nil {
		m.rebalance(active)
		m.await(active)
	}
	m.tasks.Wait()
	switch {
	case m.failure != nil:
		return false, m.failure
	case ctx.Err() != nil && m.permit.Check() == nil:
		return false, contextError(ctx, m.name, nil)
	}
	m.log.WarnContext(ctx, "the member's permit was lost or requested back", "error", m.permit.Check())
	return true, nil
}

func (m *member) rebalance(ctx context.Context) {
	stop, try := m.share.Next()
	for _, partition := range stop {
		m.stops[partition]()
	}
	for _, partition := range try {
		m.tasks.Go(func() { m.attempt(ctx, partition) })
	}
}

// await handles the next occurrence. Updates wait during a read, so its result never overwrites a later event.
func (m *member) await(ctx context.Context) {
	var poll <-chan time.Time
	if m.share.Missing() > 0 {
		poll = m.pollDue.C
	}
	select {
	case update := <-m.updates:
		update()
	case <-m.settled.C:
		m.readMembers(ctx)
	case <-poll:
		m.readPartitions(ctx)
	case <-m.permit.ReleaseRequested():
		m.leave()
	case <-ctx.Done():
	}
}

// post runs update in the goroutine of run, unless the member is leaving.
func (m *member) post(update func()) {
	select {
	case m.updates <- update:
	case <-m.leaving:
	}
}

// fail ends the membership, and makes Group.Run return the first err.
func (m *member) fail(err error) {
	m.failed.Do(func() { m.failure = err })
	m.leave()
}

// retryAfter handles the failure of a call. It returns the delay before the next one, which is moot if the
// failure has ended the membership.
func (m *member) retryAfter(ctx context.Context, err error) time.Duration {
	switch reason := reasonOf(err); {
	case ctx.Err() != nil, reason == ErrSuspended:
	case endsCandidacy(reason):
		m.fail(err)
	default:
		m.log.WarnContext(ctx, "a call for the group failed", "error", err)
	}
	return max(groupPollInterval, retryDelay(1, err))
}

func (m *member) watch(ctx context.Context) {
	for ctx.Err() == nil {
		missed := true // changes before the next event are unknown
		for event, err := range m.c.WatchLocks(ctx, m.name) {
			switch {
			case reasonOf(err) == ErrCompacted:
				missed = true
			case err != nil:
				clock.Sleep(ctx, m.retryAfter(ctx, err))
			default:
				if missed || event.Kind == EventMoved {
					m.post(m.membershipChanged)
				}
				missed = false
				m.observe(event)
			}
		}
	}
}

func (m *member) observe(event LockEvent) {
	if event.Kind != EventGranted && !event.Kind.endsGrant() {
		return
	}
	for _, claim := range event.Claims {
		if partition, ok := m.partitionOf(claim.Name); ok {
			m.post(func() { m.share.SetFree(partition, event.Kind.endsGrant()) })
		} else if claim.Name == m.membersName() {
			m.post(m.membershipChanged)
		}
	}
}

func (m *member) membershipChanged() {
	if m.changedAt.IsZero() {
		m.changedAt = time.Now()
	}
	m.settled.Reset(min(groupQuietPeriod, maxGroupDelay-time.Since(m.changedAt)))
}

func (m *member) readMembers(ctx context.Context) {
	m.changedAt = time.Time{}
	info, err := m.c.GetLock(ctx, m.membersName())
	if err != nil {
		m.settled.Reset(m.retryAfter(ctx, err))
		return
	}
	var members []int64
	for _, h := range info.Holders {
		if slices.ContainsFunc(h.Grant.Claims, func(c Claim) bool { return c.Name == m.membersName() && c.Take > 0 }) {
			members = append(members, h.Grant.ID)
		}
	}
	m.share.Quota = balance.Quota(m.partitions, members, m.permit.GrantID())
}

func (m *member) readPartitions(ctx context.Context) {
	m.share.SetAllFree(true)
	for lock, err := range m.c.ListLocks(ctx, m.partsName()) {
		if err != nil {
			m.pause(m.retryAfter(ctx, err))
			return
		}
		if partition, ok := m.partitionOf(lock.Name); ok {
			m.share.SetFree(partition, lock.HoldersTotal+lock.WaitersTotal+len(lock.Tombstones) == 0)
		}
	}
	m.pollDue.Reset(groupPollInterval)
}

// pause forgets the free partitions, and delays the listing that finds them again.
func (m *member) pause(d time.Duration) {
	m.share.SetAllFree(false)
	m.pollDue.Reset(d)
}

// attempt try-acquires a partition and, if that succeeds, works on it until it is given up.
func (m *member) attempt(ctx context.Context, partition int) {
	acquired := false
	err := m.c.Lock(m.partitionName(partition)).Do(ctx, func(ctx context.Context, h *Handle) error {
		acquired = true
		m.work(ctx, partition, h)
		return nil
	}, WithWaitLimit(0), WithMetadata(m.member), InBackground())
	if !acquired && reasonOf(err) != ErrHeld {
		delay := m.retryAfter(ctx, err)
		m.post(func() { m.pause(delay) })
	}
	m.post(func() {
		delete(m.stops, partition)
		m.share.Ended(partition)
	})
}

// work calls the application's function, and returns once the partition must be given up and that call has returned.
func (m *member) work(ctx context.Context, partition int, h *Handle) {
	ctx, stop := context.WithCancel(ctx)
	m.post(func() {
		m.stops[partition] = stop
		m.share.Started(partition)
	})
	var call sync.WaitGroup
	call.Go(func() {
		switch err := m.fn(ctx, partition, h); {
		case err == nil:
		case ctx.Err() == nil && h.loss() == nil:
			m.fail(err)
		case !errors.Is(err, context.Canceled):
			m.log.WarnContext(ctx, "the function of a stopped partition failed", "partition", partition, "error", err)
		}
	})
	select {
	case <-h.ReleaseRequested():
	case <-ctx.Done():
	}
	stop()
	m.post(func() { m.share.Stopping(partition) })
	call.Wait()
}
