package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// lot is what happens to a node while the members are changed.
type lot struct {
	hears bool // of the change
	lost  bool // for good, right after it
}

func (l lot) runs() bool { return !l.lost }

func (l lot) String() string {
	return map[bool]string{true: "hears", false: "deaf"}[l.hears] + map[bool]string{true: "+lost"}[l.lost]
}

var lots = []lot{{false, false}, {true, false}, {false, true}, {true, true}}

// lotsOf lists what may happen to so many nodes that are alike.
func lotsOf(nodes int, among []lot) (all [][]lot) {
	if nodes == 0 {
		return [][]lot{nil}
	}
	for i, first := range among {
		for _, rest := range lotsOf(nodes-1, among[i:]) {
			all = append(all, append([]lot{first}, rest...))
		}
	}
	return all
}

// change of the members. It is about the last host of a world, or about the first, which leads.
type change struct {
	name        string
	adds        bool // a voter; otherwise it takes one away
	ofLeader    bool
	twoSteps    bool // the first of which needs most of the old voters, and the node itself
	prepare, do func(context.Context, *world, *host) error
}

var changes = []change{
	{name: "a node joins", adds: true, twoSteps: true, do: joins},
	{name: "a learner is promoted", adds: true, prepare: learns, do: isPromoted},
	{name: "a follower is removed", do: isRemoved},
	{name: "the leader is removed", ofLeader: true, twoSteps: true, do: isRemoved},
}

func learns(ctx context.Context, w *world, h *host) error {
	return w.atLeader(func(n *raftnode.Node) error { return n.AddLearner(ctx, h.id(), h.addr) })
}

func isPromoted(ctx context.Context, w *world, h *host) error {
	time.Sleep(50 * time.Millisecond) // it catches up
	return w.atLeader(func(n *raftnode.Node) error { return n.Promote(ctx, h.id()) })
}

func joins(ctx context.Context, w *world, h *host) error {
	if err := learns(ctx, w, h); err != nil {
		return err
	}
	return isPromoted(ctx, w, h)
}

func isRemoved(ctx context.Context, w *world, h *host) error {
	remove := func(n *raftnode.Node) error { return n.Remove(ctx, h.id()) }
	if err := w.atLeader(remove); !errors.Is(err, raftnode.ErrNotLeader) {
		return err
	}
	time.Sleep(50 * time.Millisecond) // the next leader takes over
	return w.atLeader(remove)
}

// HF-10.3 The leader loses power amid a change of the members, of which only some have heard. Whoever they are, and
// whoever is lost with it: a majority of the new voters elects a leader. If the change did not get through, one of the
// old voters has to run, too.
func TestVotersElectALeaderWhoeverHasHeardOfAChange(t *testing.T) {
	for _, c := range changes {
		for nodes := 2; nodes <= 5; nodes++ {
			for _, fate := range c.fates(nodes) {
				t.Run(fmt.Sprint(c.name, fate), func(t *testing.T) {
					t.Parallel()
					c.breakOff(t, fate)
				})
			}
		}
	}
}

// fates lists what may happen to the nodes, as long as enough are left. The leader is the first.
func (c change) fates(nodes int) (all [][]lot) {
	hears, runs := func(l lot) bool { return l.hears }, lot.runs
	for _, leader := range []lot{{hears: true}, {hears: true, lost: true}} {
		for _, others := range lotsOf(nodes-2, lots) {
			for _, last := range lots {
				fate := slices.Concat([]lot{leader}, others, []lot{last})
				before, after := c.voters(fate)
				through := most(after, hears) && (!c.twoSteps || most(before, hears) && (c.ofLeader || last.hears))
				if most(after, runs) && (through || most(before, runs)) {
					all = append(all, fate)
				}
			}
		}
	}
	return all
}

// voters tells the lots of those before the change, and of those after it.
func (c change) voters(fate []lot) (before, after []lot) {
	switch {
	case c.adds:
		return fate[:len(fate)-1], fate
	case c.ofLeader:
		return fate, fate[1:]
	}
	return fate, fate[:len(fate)-1]
}

func most(voters []lot, are func(lot) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(voters), are)) < len(voters)
}

// breakOff begins the change, lets each node meet its lot, and demands that the cluster works.
func (c change) breakOff(t *testing.T, fate []lot) {
	before, _ := c.voters(fate)
	bubbleOf(t, len(before), nil, func(t *testing.T, w *world) {
		about := c.begin(t, w)
		hosts := w.all()
		var deaf []*host
		for i, h := range hosts {
			if !fate[i].hears {
				deaf = append(deaf, h)
			}
		}
		heal := w.net.cuts(ways(hosts, deaf, true))
		_, _ = hosts[0].process().submit(openSession("the deaf fall behind"), 20*time.Millisecond) // committed or not
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_ = c.do(ctx, w, about) // it goes as far as it can
		<-ctx.Done()
		var back []func()
		for i, h := range hosts {
			if i == 0 || fate[i].lost {
				back = append(back, w.loses(h))
			}
		}
		for _, way := range ways(hosts, deaf, false) {
			w.net.separate(way[0], way[1]) // nothing comes late
		}
		heal()
		if !fate[0].lost {
			back[0]()
			var refused *datadir.StartError
			if err := hosts[0].start(false); err != nil && (!errors.As(err, &refused) || refused.Failure != datadir.Removed) {
				t.Fatal(err)
			}
		}
		if !w.within(10*time.Second, w.works) {
			t.Error("nobody leads")
		}
	})
}

// begin does what comes before the change, and tells whom it is about.
func (c change) begin(t *testing.T, w *world) *host {
	if c.adds {
		if err := w.newHost().start(false); err != nil {
			t.Fatal(err)
		}
	}
	about := w.all()[len(w.all())-1]
	if c.ofLeader {
		about = w.all()[0]
	}
	about.excused()
	w.within(patience, w.works)
	if c.prepare != nil {
		if err := c.prepare(t.Context(), w, about); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(100 * time.Millisecond) // all have heard of that
	return about
}
