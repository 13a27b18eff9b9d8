package sim

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// HF-10.3 In other worlds every fault ends, and a node that comes back hides that the rest could not have done without it.
// Here elections, transfers and a change of the members are thrown into disorder, and at some moment a node is lost for good.
func TestTheRestElectsALeaderAfterAnyDisorder(t *testing.T) {
	for seed := range seeds(t, *budgetFlag/3) {
		c := newChance(seed, 0)
		change, nodes := pick(c, changes), 3+c.of(3)
		before, _ := change.voters(make([]lot, nodes))
		bubbleOf(t, len(before), nil, func(t *testing.T, w *world) {
			about := change.begin(t, w)
			story := disorder(w, c, func(ctx context.Context) { _ = change.do(ctx, w, about) })
			hosts := w.all()
			lost, _ := w.elected()
			if lost == nil {
				lost = pick(c, hosts)
			}
			fate := make([]lot, nodes)
			fate[slices.Index(hosts, lost)].lost = true
			if before, after := change.voters(fate); most(before, lot.runs) && most(after, lot.runs) {
				w.loses(lost)
			}
			w.net.hold(nil)
			defer w.stray.Wait()
			if !w.within(20*time.Second, w.works) {
				t.Fatalf("world %d, %s of %d nodes: nobody leads without %s after %v", seed, change.name, nodes, lost.name, story)
			}
		})
	}
}

func isVote(message []byte) bool { return bytes.Contains(message, []byte("LastLogTerm")) }

// disorder holds back kinds of messages on ways that change, while leaders are given things to do. A step often ends just after
// an election. What is held back at its end is lost.
func disorder(w *world, c *chance, change func(context.Context)) (story []string) {
	hosts := w.all()
	for range 1 + c.of(3) {
		what, to := pick(c, []string{"write", "change", "transfer"}), pick(c, hosts)
		w.net.hold(obstacles(hosts, c))
		ctx, cancel := context.WithCancel(context.Background())
		w.stray.Go(map[string]func(){
			"write": func() { w.works() }, "change": func() { change(ctx) }, "transfer": func() { w.transfer(to) },
		}[what])
		if c.percent(70) {
			term := w.newestReign()
			w.within(3*time.Second, func() bool { return w.newestReign() > term })
		}
		time.Sleep(c.between(10*time.Millisecond, 100*time.Millisecond))
		cancel()
		for _, way := range ways(hosts, hosts, false) {
			w.net.separate(way[0], way[1])
		}
		story = append(story, what)
	}
	return story
}

// obstacles chooses what some hosts cannot send, and what others do not get.
func obstacles(hosts []*host, c *chance) func(from, to string, message []byte) bool {
	kinds := []func([]byte) bool{isAppend, isRequest, isVote}
	out, in := map[string]func([]byte) bool{}, map[string]func([]byte) bool{}
	for _, h := range hosts {
		for _, of := range []map[string]func([]byte) bool{out, in} {
			of[h.name] = func([]byte) bool { return false }
			if c.percent(35) {
				of[h.name] = pick(c, kinds)
			}
		}
	}
	return func(from, to string, message []byte) bool { return out[from](message) || in[to](message) }
}

// elected is who has won the newest term of those that believe to lead; nil if none does.
func (w *world) elected() (leader *host, term uint64) {
	for _, h := range w.all() {
		if p := h.process(); p != nil && p.node.State() == raftnode.Leader && p.node.Term() > term {
			leader, term = h, p.node.Term()
		}
	}
	return leader, term
}

func (w *world) newestReign() uint64 {
	_, term := w.elected()
	return term
}
