package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	groupName  = "shards"
	partitions = 31 // a prime, so that the shares are never all equal
	// linger is how long a function runs after its cancellation. A member that released the partition
	// first would overlap with its successor.
	linger    = 150 * time.Millisecond
	memberTTL = 6 * time.Second // long enough for a failover (HF-2.1)
	victimTTL = 3 * time.Second
)

// member is a client that runs the group.
type member struct {
	client
	work *driver.Pending
}

// group takes one partition group through a series of changes. After each, it waits for balance and
// checks that only necessary moves happened (HF-11.42, HF-11.43, HF-11.44).
type group struct {
	cluster *servers.Cluster
	urls    []string
	history *checker.History

	functions checker.Functions
	members   []*member      // those that should own partitions
	paused    []*member      // their functions cannot stop until they resume
	overruns  map[int64]bool // the tokens of the functions that were paused
	joins     int
}

// run uses each flavor of sdks. The spare process is never disrupted, and the victim is killed.
func (g *group) run(ctx context.Context, sdks []*driver.Driver, spare, victim *driver.Driver) error {
	g.overruns = map[int64]bool{}
	phases := []struct {
		name   string
		change func(context.Context) error
	}{
		{"first members", func(ctx context.Context) error {
			return errors.Join(g.join(ctx, memberTTL, spare), g.join(ctx, victimTTL, victim))
		}},
		{"join", func(ctx context.Context) error { return g.join(ctx, memberTTL, sdks...) }},
		{"kill", func(context.Context) error { g.kill(victim); return nil }},
		{"pause", func(context.Context) error { return g.pause(sdks) }},
		{"resume", func(context.Context) error { return g.resume(sdks) }},
		{"departure during a leader failure", func(ctx context.Context) error {
			leader, err := g.cluster.Leader(ctx)
			if err != nil {
				return err
			}
			leader.Kill()
			return g.leave(ctx, spare)
		}},
		{"join after the leader failure", func(ctx context.Context) error { return g.join(ctx, memberTTL, spare) }},
		{"departure", func(ctx context.Context) error { return g.leave(ctx, sdks...) }},
	}
	var err error
	for _, p := range phases {
		start := time.Now()
		if err = g.apply(ctx, p.change); err != nil {
			err = fmt.Errorf("group, %s: %w", p.name, err)
			break
		}
		fmt.Printf("group, %s: %d members balanced after %v\n", p.name, len(g.members), time.Since(start).Round(100*time.Millisecond))
	}
	for _, text := range g.functions.Violations(func(f checker.Function) bool { return g.overruns[f.Token] && g.history.Lost(f.Token) }) {
		err = errors.Join(err, errors.New(text))
	}
	return err
}

// apply makes a change that only adds members or only removes them. A member that stays must not gain a
// partition in the first case, or lose one in the second.
func (g *group) apply(ctx context.Context, change func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, phaseTimeout)
	defer cancel()
	before, earlier := slices.Clone(g.members), g.functions.All()
	if err := change(ctx); err != nil {
		return err
	}
	if err := g.awaitBalance(ctx); err != nil {
		return err
	}
	grew := len(g.members) > len(before)
	for i, f := range g.functions.All() {
		if !hasMember(before, f.Member) || !hasMember(g.members, f.Member) {
			continue
		}
		started := i >= len(earlier)
		stopped := f.StopMS != 0 && (started || earlier[i].StopMS == 0)
		if grew && started || !grew && stopped {
			return fmt.Errorf("unnecessary move of partition %d: %s", f.Partition, f)
		}
	}
	return nil
}

func hasMember(members []*member, name string) bool {
	return slices.ContainsFunc(members, func(m *member) bool { return m.name == name })
}

// awaitBalance waits until checkBalance passes, and fails at once if a member has ended.
func (g *group) awaitBalance(ctx context.Context) error {
	var imbalance error
	for ctx.Err() == nil {
		for _, m := range g.members {
			select {
			case <-m.work.Done():
				r, _ := m.work.Result()
				return fmt.Errorf("%s ended: %v\n%s", m.name, r, m.driver.LogTail())
			default:
			}
		}
		imbalance = g.checkBalance(ctx)
		if imbalance == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return errors.Join(imbalance, ctx.Err())
}

// checkBalance checks that each partition has one running function, and that each member runs its quota.
// Quotas differ by at most one, and the older members have the larger ones.
func (g *group) checkBalance(ctx context.Context) error {
	ranked, err := g.rankedMembers(ctx)
	if err != nil {
		return err
	}
	if len(ranked) != len(g.members) || slices.ContainsFunc(ranked, func(name string) bool { return !hasMember(g.members, name) }) {
		return fmt.Errorf("the permits are held by %s, want %d current members", strings.Join(ranked, ", "), len(g.members))
	}
	quotas, shares, owned := map[string]int{}, map[string]int{}, map[int64]bool{}
	for i := range partitions {
		quotas[ranked[i%len(ranked)]]++
	}
	for _, f := range g.functions.All() {
		if f.StopMS == 0 && !hasMember(g.paused, f.Member) {
			shares[f.Member]++
			owned[f.Partition] = true
		}
	}
	if !maps.Equal(shares, quotas) {
		return fmt.Errorf("shares are %v, want %v", shares, quotas)
	}
	for i := range int64(partitions) {
		if !owned[i] {
			return fmt.Errorf("partition %d has no function", i)
		}
	}
	return nil
}

// rankedMembers returns the texts of the permit holders, oldest first.
func (g *group) rankedMembers(ctx context.Context) ([]string, error) {
	n := g.cluster.Nodes[slices.IndexFunc(g.cluster.Nodes, func(n *servers.Node) bool { return !n.Exited() })]
	resp, err := holdfastv1connect.NewLockServiceClient(n.RPC()).
		GetLock(ctx, &v1.GetLockRequest{Namespace: namespace, Name: groupName + "/members"})
	if err != nil {
		return nil, err
	}
	holders := resp.GetLock().GetHolders()
	slices.SortFunc(holders, func(a, b *v1.Holder) int { return cmp.Compare(a.GetGrant().GetId(), b.GetGrant().GetId()) })
	var names []string
	for _, h := range holders {
		names = append(names, h.GetMetadata())
	}
	return names, nil
}

// join adds a member for each flavor of the drivers.
func (g *group) join(ctx context.Context, ttl time.Duration, drivers ...*driver.Driver) error {
	ttlMS := uint32(ttl.Milliseconds())
	for _, d := range drivers {
		for _, flavor := range d.Info.GetFlavors() {
			if flavor == "lock" { // an adapter to a standard lock interface has no groups
				continue
			}
			g.joins++
			m := &member{client: client{d, fmt.Sprintf("%s/%s#%d", d.Info.GetSdk(), flavor, g.joins)}}
			open := &pb.Open{Client: m.name, Flavor: flavor, Endpoints: g.urls, Namespace: namespace, TtlMs: &ttlMS}
			if _, err := m.call(ctx, &pb.Command{Action: &pb.Command_Open{Open: open}}); err != nil {
				return err
			}
			work := &pb.Work{Client: m.name, Kind: pb.WorkKind_WORK_KIND_GROUP, Name: groupName, Value: m.name,
				Partitions: partitions, LingerMs: uint32(linger.Milliseconds())}
			m.work = d.SendWith(&pb.Command{Action: &pb.Command_Work{Work: work}}, func(e *pb.Event) {
				g.functions.Record(m.name, groupName, e.GetRow())
			})
			g.members = append(g.members, m)
		}
	}
	return nil
}

// remove removes the members in the given processes from g.members, and returns them.
func (g *group) remove(drivers ...*driver.Driver) (removed []*member) {
	var kept []*member
	for _, m := range g.members {
		if slices.Contains(drivers, m.driver) {
			removed = append(removed, m)
		} else {
			kept = append(kept, m)
		}
	}
	g.members = kept
	return removed
}

// leave cancels the members in the given processes, and waits for them to return.
func (g *group) leave(ctx context.Context, drivers ...*driver.Driver) error {
	leaving := g.remove(drivers...)
	for _, m := range leaving {
		m.driver.Send(&pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{Command: m.work.ID}}})
	}
	for _, m := range leaving {
		select {
		case <-m.work.Done():
		case <-ctx.Done():
			return fmt.Errorf("%s did not leave: %w", m.name, ctx.Err())
		}
		if r, _ := m.work.Result(); r.GetReason() != "CANCELLED" {
			return fmt.Errorf("%s left with %v, want CANCELLED", m.name, r)
		}
	}
	return nil
}

func (g *group) kill(d *driver.Driver) {
	d.Kill()
	for _, m := range g.remove(d) {
		g.functions.Killed(m.name, time.Now())
	}
}

func (g *group) pause(drivers []*driver.Driver) (err error) {
	g.paused = g.remove(drivers...)
	for _, f := range g.functions.All() {
		g.overruns[f.Token] = f.StopMS == 0 && hasMember(g.paused, f.Member)
	}
	for _, d := range drivers {
		err = errors.Join(err, d.Pause())
	}
	return err
}

// resume continues the paused members, whose sessions have expired. They must join again by themselves.
func (g *group) resume(drivers []*driver.Driver) (err error) {
	g.members, g.paused = append(g.members, g.paused...), nil
	for _, d := range drivers {
		err = errors.Join(err, d.Resume())
	}
	return err
}
