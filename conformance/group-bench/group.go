package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const balanceTimeout = time.Minute

// group is a partition group whose members all run in this process.
type group struct {
	ctx        context.Context // ends with the first failure of a member
	fail       context.CancelCauseFunc
	endpoints  []string
	partitions int
	members    []*member // oldest first, but for those that joined together
	wg         sync.WaitGroup

	mu     sync.Mutex
	owners map[int]*member // by partition, while its function runs
	starts int
}

type member struct{ leave context.CancelFunc }

// rebalance describes the effect of one change of membership.
type rebalance struct {
	took   time.Duration
	starts int // of functions
}

func newGroup(ctx context.Context, endpoints []string, partitions int) *group {
	g := &group{endpoints: endpoints, partitions: partitions, owners: map[int]*member{}}
	g.ctx, g.fail = context.WithCancelCause(ctx)
	return g
}

func (g *group) close() {
	g.fail(nil)
	g.wg.Wait()
}

// join starts n members.
func (g *group) join(n int) error {
	for range n {
		c, err := holdfast.New(holdfast.Endpoints(g.endpoints...))
		if err != nil {
			return err
		}
		ctx, leave := context.WithCancel(g.ctx)
		m := &member{leave: leave}
		g.members = append(g.members, m)
		g.wg.Go(func() {
			defer c.Close(context.WithoutCancel(ctx))
			err := c.Group("shards", g.partitions).Run(ctx, func(ctx context.Context, partition int, _ *holdfast.Handle) error {
				return g.own(ctx, m, partition)
			})
			if ctx.Err() == nil {
				g.fail(fmt.Errorf("a member ended: %w", err))
			}
		})
	}
	return nil
}

// leave stops the oldest member, which changes the rank of all others.
func (g *group) leave() error {
	g.members[0].leave()
	g.members = g.members[1:]
	return nil
}

// own is the function of a partition.
func (g *group) own(ctx context.Context, m *member, partition int) error {
	g.mu.Lock()
	if g.owners[partition] != nil {
		g.fail(fmt.Errorf("partition %d has two owners", partition))
	}
	g.owners[partition] = m
	g.starts++
	g.mu.Unlock()
	<-ctx.Done()
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.owners, partition)
	return ctx.Err()
}

// measure makes a change and waits until the group is balanced.
func (g *group) measure(change func() error) (rebalance, error) {
	ctx, cancel := context.WithTimeoutCause(g.ctx, balanceTimeout, errors.New("the group did not balance within a minute"))
	defer cancel()
	before, _ := g.state()
	start := time.Now()
	if err := change(); err != nil {
		return rebalance{}, err
	}
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		if starts, balanced := g.state(); balanced {
			return rebalance{took: time.Since(start), starts: starts - before}, nil
		}
	}
	return rebalance{}, context.Cause(ctx)
}

// state returns how many functions have started, and whether the current members run all partitions in
// shares that differ by at most one.
func (g *group) state() (starts int, balanced bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	shares := map[*member]int{}
	for _, m := range g.owners {
		shares[m]++
	}
	total, least, most := 0, g.partitions, 0
	for _, m := range g.members {
		total, least, most = total+shares[m], min(least, shares[m]), max(most, shares[m])
	}
	return g.starts, total == g.partitions && most-least <= 1
}
