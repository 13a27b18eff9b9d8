package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// fault is one kind of trouble. It chooses its victims, and returns what ends it and what it has done,
// for the record; nil if there is no victim just now.
type fault struct {
	name   string
	inject func(w *world, c *chance) (undo func(), what string)
}

// torment injects faults for some time, up to two at a time.
func (w *world) torment(faults []fault, length time.Duration) *sync.WaitGroup {
	var nemeses sync.WaitGroup
	if len(faults) == 0 {
		w.sleep(length)
		return &nemeses
	}
	end := time.Now().Add(length)
	for i := range 2 {
		nemeses.Go(func() {
			c := newChance(w.seed, uint64(10+i))
			for time.Now().Before(end) && w.sleep(c.between(50*time.Millisecond, 2*time.Second)) {
				w.strike(pick(c, faults), c)
			}
		})
	}
	return &nemeses
}

// strike injects one fault, and ends it after a while.
func (w *world) strike(f fault, c *chance) {
	undo, what := f.inject(w, c)
	if undo == nil {
		return
	}
	w.tape.injected(f.name)
	w.tape.happens(f.name + " " + what)
	w.sleep(c.between(50*time.Millisecond, 3*time.Second))
	undo()
	w.tape.happens("end of " + f.name + " " + what)
}

// victim chooses a host: the leader half of the time.
func victim(w *world, c *chance) *host {
	if leader := w.leader(); leader != nil && c.percent(50) {
		return leader
	}
	return pick(c, w.all())
}

// way is from one host to another; ways are those between two groups.
func ways(from, to []*host, both bool) (list [][2]string) {
	for _, a := range from {
		for _, b := range to {
			if a == b {
				continue
			}
			list = append(list, [2]string{a.name, b.name})
			if both {
				list = append(list, [2]string{b.name, a.name})
			}
		}
	}
	return list
}

// shuffled returns the hosts in any order, the first one chosen as a victim.
func shuffled(w *world, c *chance) []*host {
	first := victim(w, c)
	list := []*host{first}
	rest := w.all()
	for len(rest) > 0 {
		i := c.of(len(rest))
		if rest[i] != first {
			list = append(list, rest[i])
		}
		rest = append(rest[:i], rest[i+1:]...)
	}
	return list
}

func names(hosts []*host) string {
	var list []string
	for _, h := range hosts {
		list = append(list, h.name)
	}
	return strings.Join(list, " ")
}

// allFaults is the menu.
var allFaults = []fault{
	{"partition", partition}, {"partition-one-way", oneWay}, {"partition-ring", ring}, {"partition-bridge", bridge},
	{"network-slow", slowNetwork}, {"network-lossy", lossyNetwork}, {"network-resets", resets},
	{"pause", pause}, {"pause-all", pauseAll},
	{"kill", kill}, {"kill-all", killAll}, {"power", power}, {"power-all", powerAll},
	{"disk-slow", diskSlow}, {"disk-stall", diskStall}, {"disk-full", diskFull}, {"disk-broken", diskBroken},
	{"bit-flip", bitFlip}, {"retire", retire}, {"loss", loss},
	{"lag", lag}, {"transfer-storm", transferStorm},
	{"clock-fast", clockFast}, {"clock-slow", clockSlow}, {"clock-stop", clockStop}, {"clock-jump", clockJump},
}

// movers are the faults under which leadership moves most often.
var movers = []fault{
	{"transfer-storm", transferStorm}, {"transfer-storm", transferStorm}, {"kill", kill}, {"power", power},
	{"partition", partition}, {"partition-one-way", oneWay}, {"pause", pause}, {"disk-full", diskFull},
}

func partition(w *world, c *chance) (func(), string) {
	all := shuffled(w, c)
	k := 1 + c.of(len(all)/2)
	return w.net.cuts(ways(all[:k], all[k:], true)), fmt.Sprintf("%s | %s", names(all[:k]), names(all[k:]))
}

func oneWay(w *world, c *chance) (func(), string) {
	all := shuffled(w, c)
	k := 1 + c.of(len(all)/2)
	from, to := all[:k], all[k:]
	if c.percent(50) {
		from, to = to, from
	}
	return w.net.cuts(ways(from, to, false)), fmt.Sprintf("%s -> %s", names(from), names(to))
}

// ring leaves each host its two neighbours, so that each sees a majority and no two the same; among
// three it takes one link.
func ring(w *world, c *chance) (func(), string) {
	all := shuffled(w, c)
	var cut [][2]string
	for i := range all {
		for j := range i {
			if i-j > 1 && i-j < len(all)-1 || len(all) == 3 && j == 0 && i == 2 {
				cut = append(cut, ways(all[i:i+1], all[j:j+1], true)...)
			}
		}
	}
	return w.net.cuts(cut), names(all)
}

// bridge leaves two halves one host in common.
func bridge(w *world, c *chance) (func(), string) {
	all := shuffled(w, c)
	if len(all) < 3 {
		return nil, ""
	}
	half := 1 + (len(all)-1)/2
	left, right := all[1:half], all[half:]
	return w.net.cuts(ways(left, right, true)), fmt.Sprintf("%s | %s | %s", names(left), all[0].name, names(right))
}

func slowNetwork(w *world, c *chance) (func(), string) {
	latency := c.between(5*time.Millisecond, 200*time.Millisecond)
	return w.net.roughens(roughness{latency: latency}), fmt.Sprint(latency)
}

func lossyNetwork(w *world, c *chance) (func(), string) {
	lossy := 5 + c.of(40)
	return w.net.roughens(roughness{latency: time.Millisecond, lossy: lossy}), fmt.Sprint(lossy, "%")
}

func resets(w *world, c *chance) (func(), string) {
	return w.net.roughens(roughness{latency: time.Millisecond, resets: 1 + c.of(100)}), ""
}

// pauses keeps a host from doing anything that others could see: nothing leaves or reaches it, its
// disk and its clock stand still.
func (w *world) pauses(h *host) (resume func()) {
	network, disk := w.net.stills(h.name), h.disk.stalls()
	h.clock.run(0)
	return func() {
		h.clock.run(1)
		disk()
		network()
	}
}

func pause(w *world, c *chance) (func(), string) {
	h := victim(w, c)
	excused, resume := h.excused(), w.pauses(h) // a disk that hangs for 5 s ends a node
	return func() { resume(); w.restart(h); excused() }, h.name
}

func pauseAll(w *world, _ *chance) (func(), string) {
	var resume []func()
	for _, h := range w.all() {
		excused, resumed := h.excused(), w.pauses(h)
		resume = append(resume, func() { resumed(); w.restart(h); excused() })
	}
	return func() {
		for _, f := range resume {
			f()
		}
	}, ""
}

func kill(w *world, c *chance) (func(), string) {
	h := victim(w, c)
	h.kill()
	return func() { w.restart(h) }, h.name
}

func killAll(w *world, _ *chance) (func(), string) {
	all := w.all()
	for _, h := range all {
		h.kill()
	}
	return func() { w.restart(all...) }, ""
}

// power ends a process, and lets nobody know: its peers hear nothing more of it.
func power(w *world, c *chance) (func(), string) {
	h := victim(w, c)
	back := w.net.stills(h.name)
	h.kill()
	return func() { back(); w.restart(h) }, h.name
}

func powerAll(w *world, _ *chance) (func(), string) {
	all := w.all()
	var back []func()
	for _, h := range all {
		back = append(back, w.net.stills(h.name))
		h.kill()
	}
	return func() {
		for _, f := range back {
			f()
		}
		w.restart(all...)
	}, ""
}

func diskSlow(w *world, c *chance) (func(), string) {
	h, latency := victim(w, c), c.between(5*time.Millisecond, 300*time.Millisecond)
	h.disk.slow(latency)
	return func() { h.disk.slow(time.Millisecond) }, fmt.Sprint(h.name, " ", latency)
}

func diskStall(w *world, c *chance) (func(), string) {
	h := victim(w, c)
	excused, resume := h.excused(), h.disk.stalls()
	return func() { resume(); w.restart(h); excused() }, h.name
}

func diskFull(w *world, c *chance) (func(), string) {
	h := victim(w, c)
	if h.doomed.Load() {
		return nil, ""
	}
	excused := h.excused()
	h.disk.failures()
	h.disk.fails(func(string) error { return errFull })
	return func() {
		w.hasStopped(h)
		h.disk.fails(nil)
		w.restart(h)
		excused()
	}, h.name
}

// hasStopped demands of a node whose disk has failed a write that it ends (HF-10.4), and tells whether
// there was one.
func (w *world) hasStopped(h *host) bool {
	if h.disk.failures() == 0 {
		return false
	}
	if !w.within(time.Second, func() bool { return h.process() == nil }) {
		w.tape.fail("%s goes on after a failed write", h.name)
	}
	return true
}

// mustNotStart demands that a node whose directory is damaged refuses to start.
func (w *world) mustNotStart(h *host, why string) {
	h.kill()
	h.doomed.Store(false)
	err := h.start(false)
	h.doomed.Store(true)
	var start *datadir.StartError
	if !errors.As(err, &start) || start.Failure != datadir.Corrupt {
		w.tape.fail("%s starts with %s: %v", h.name, why, err)
	}
}

// diskBroken makes writes fail for good: the node stops, its directory is marked, and another node
// takes its place.
func diskBroken(w *world, c *chance) (func(), string) {
	if !w.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(w, c)
	h.excused()
	h.doomed.Store(true)
	only := pick(c, []string{"append", "set", "delete", ""})
	h.disk.failures()
	h.disk.fails(func(what string) error {
		if only == "" || what == only {
			return errBroken
		}
		return nil
	})
	return func() {
		broken := w.hasStopped(h)
		h.disk.fails(nil)
		if broken {
			w.mustNotStart(h, "a disk that has failed")
		}
		w.replace(h)
		w.replacing.Store(false)
	}, h.name + " " + only
}

// bitFlip changes a bit in the log of a node that does not run: it must notice, and is replaced.
func bitFlip(w *world, c *chance) (func(), string) {
	if !w.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(w, c)
	h.excused()
	h.doomed.Store(true)
	h.kill()
	h.awaitEnd()
	what, flipped := h.disk.flip()
	return func() {
		if flipped {
			w.mustNotStart(h, "a flipped bit")
		}
		w.replace(h)
		w.replacing.Store(false)
	}, h.name + " " + what
}

// retire replaces a node that is well: the new one joins first, and the old one runs until it has been removed.
func retire(w *world, c *chance) (func(), string) {
	if !w.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(w, c)
	return func() {
		w.add()
		h.excused()
		h.doomed.Store(true)
		w.remove(h)
		w.replacing.Store(false)
	}, h.name
}

// loss takes a node away for as long as the others need to do without it, whatever else happens to them.
func loss(w *world, c *chance) (func(), string) {
	if !w.replacing.CompareAndSwap(false, true) {
		return nil, ""
	}
	h := victim(w, c)
	h.doomed.Store(true)
	h.starting <- struct{}{} // another fault may be starting it
	back := w.loses(h)
	<-h.starting
	return func() {
		w.sleep(5 * time.Second)
		if !w.within(time.Minute, w.works) {
			w.tape.fail("the cluster does not work without %s: %s", h.name, w.states())
		}
		back()
		h.doomed.Store(false)
		w.restart(h)
		w.replacing.Store(false)
	}, h.name
}

// lag keeps a follower away until the others have cut the log that it would need.
func lag(w *world, c *chance) (func(), string) {
	all := shuffled(w, c)
	last := all[len(all)-1:]
	heal := w.net.cuts(ways(last, all[:len(all)-1], true))
	return func() {
		w.sleep(8 * time.Second)
		heal()
	}, names(last)
}

func transferStorm(w *world, c *chance) (func(), string) {
	end := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			w.transfer(pick(c, w.all()))
			select {
			case <-time.After(200 * time.Millisecond):
			case <-end:
				return
			}
		}
	}()
	return func() { close(end); <-ended }, ""
}

func clockFast(w *world, c *chance) (func(), string) { return w.misrun(victim(w, c), 1.009) }
func clockSlow(w *world, c *chance) (func(), string) { return w.misrun(victim(w, c), 0.5) }
func clockStop(w *world, c *chance) (func(), string) { return w.misrun(victim(w, c), 0) }

func (w *world) misrun(h *host, rate float64) (func(), string) {
	h.clock.run(rate)
	return func() { h.clock.run(1) }, h.name
}

func clockJump(w *world, c *chance) (func(), string) {
	h, by := victim(w, c), pick(c, []time.Duration{time.Second, time.Minute, time.Hour})
	h.clock.jump(by)
	w.tape.jumped()
	return func() {}, fmt.Sprint(h.name, " ", by)
}

// transfer asks the leader to hand over.
func (w *world) transfer(to *host) {
	leader := w.leader()
	if leader == nil || leader == to {
		return
	}
	if p := leader.process(); p != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = p.node.TransferLeadership(ctx, to.id()) // it may fail; then there is one change less
	}
}

// replace removes a node from the cluster for good, and brings a new one in its place.
func (w *world) replace(h *host) {
	h.kill()
	h.awaitEnd()
	w.remove(h)
	w.add()
}

// remove takes a node out of the cluster, and its host out of the world.
func (w *world) remove(h *host) {
	removed := w.within(time.Minute, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		err := isRemoved(ctx, w, h)
		return err == nil || errors.Is(err, raftnode.ErrNotMember)
	})
	if !removed {
		w.tape.fail("%s cannot be removed", h.name)
		return
	}
	h.starting <- struct{}{} // another fault may be starting it
	h.kill()
	h.awaitEnd()
	<-h.starting
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts = slices.DeleteFunc(w.hosts, func(other *host) bool { return other == h })
}

// add brings a new node into the cluster.
func (w *world) add() {
	next := w.newHost()
	if err := next.start(false); err != nil {
		w.tape.fail("%s does not start: %v", next.name, err)
	}
	if !w.admit(next, time.Minute) {
		w.tape.fail("%s cannot join", next.name)
	}
}
