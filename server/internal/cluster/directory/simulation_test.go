package directory

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var seeds = flag.Uint64("seeds", 60, "number of simulations to run")

const (
	simulationSteps = 2000
	maxDelay        = 400 // steps for which a task can be suspended
)

// simulation adds random clients, operators and disasters to a world.
type simulation struct {
	*world
	step       int
	restorable []string
	backups    map[string][][]byte // including those of lost histories, and from before the sharding
	wiped      []string
}

// HF-31.5, HF-31.7, HF-31.8, HF-31.9, HF-31.10, HF-31.14: under any interleaving, a namespace has at most one home,
// its lock has at most one holder, its tokens rise, and it keeps its settings. Once the faults end, every namespace is served.
func TestSimulation(t *testing.T) {
	total, runs := map[string]int{}, 0
	for seed := range *seeds {
		passed := t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			for action, count := range simulate(t, seed).audited {
				total[action] += count
			}
			runs++
		})
		if !passed {
			return
		}
	}
	t.Log(total)
	for _, action := range []string{"namespace.commit", "namespace.abort", "namespace.revoke", "namespace.reassign", "sharding.pin", "sharding.take_over"} {
		if total[action] < runs/10 {
			t.Errorf("%s happened only %d times in %d runs", action, total[action], runs)
		}
	}
}

func TestSimulationIsDeterministic(t *testing.T) {
	for seed := range uint64(2) {
		if !slices.Equal(simulate(t, seed).trace, simulate(t, seed).trace) {
			t.Errorf("two runs of seed %d differ", seed)
		}
	}
}

func pick[T any](s *simulation, from []T) T { return from[s.rng.IntN(len(from))] }

func simulate(t *testing.T, seed uint64) *simulation {
	s := &simulation{world: newWorld(t, seed), restorable: clusterNames, backups: map[string][][]byte{}}
	if seed%4 == 0 { // A recovery of the directory ends all moves, which hides some faults.
		s.restorable = []string{"east", "west"}
	}
	s.backUp(clusterNames...)
	for ; s.step < simulationSteps; s.step++ {
		s.act()
		s.runDueTasks()
		for _, namespace := range namespaces {
			s.home(namespace)
			if !slices.Contains(s.wiped, hub) { // It may have had the only copy.
				s.checkSettings(namespace)
			}
		}
	}
	for ; len(s.tasks) > 0; s.step++ {
		s.runDueTasks()
	}
	s.heal()
	s.coordinate(s.sites[hub], 2*holderTTL)
	for _, namespace := range namespaces {
		home := s.home(namespace)
		if home == nil || !s.acquire(home, namespace) {
			s.fatalf("no progress: %s is not served: %v", namespace, s.status())
		}
		for _, name := range clusterNames {
			if got := s.sites[name].node.Locate(namespace).GetCluster(); name != home.name && got != home.name {
				s.fatalf("%s redirects %s to %q, want %s", name, namespace, got, home.name)
			}
			must(0, invariant.Check(s.sites[name].table))
		}
	}
	return s
}

func (s *simulation) runDueTasks() {
	tasks := s.tasks
	s.tasks = nil
	for _, t := range tasks {
		unfinished := true
		if t.wakeAt <= s.step {
			t.wakeAt = s.step
			unfinished = s.resume(t)
			t.wakeAt += s.rng.IntN(pick(s, []int{3, 30, maxDelay}))
		}
		if unfinished {
			s.tasks = append(s.tasks, t)
		}
	}
}

// resume runs a task until it is suspended, and reports whether it is unfinished. Chance alone would rarely
// fit a whole recovery between two particular steps of a move, so ambushes arrange that.
func (s *simulation) resume(t *task) (unfinished bool) {
	for {
		s.running, s.ambush = t, false
		_, unfinished = t.resume()
		s.running = nil
		if !s.ambush {
			return unfinished
		}
		name := pick(s, s.restorable)
		s.restore(name, pick(s, s.backups[name]))
		s.advance(pick(s, []time.Duration{0, holderTTL}))
		if name == hub {
			s.coordinate(s.sites[hub], 3*busyInterval)
			continue
		}
		for range 6 { // without supervise, which would abort the move at its deadline
			s.sites[hub].node.poll(s.t.Context(), name)
		}
	}
}

// act takes one random step. Operators' requests may fail, as their effect is not assumed.
func (s *simulation) act() {
	ctx, name, namespace, leader := s.t.Context(), pick(s, clusterNames), pick(s, namespaces), s.sites[hub]
	if s.rng.IntN(6) == 0 {
		leader = cmp.Or(pick(s, append([]*cluster{s.stale[hub]}, s.copies...)), leader)
	}
	switch roll := s.rng.IntN(1000); {
	case roll < 500:
		s.spawn(func() { leader.node.poll(ctx, name) })
	case roll < 530:
		node := s.sites[name].node
		s.spawn(func() { _ = node.supervise(ctx) })
	case roll < 600:
		s.spawn(func() { _ = leader.node.supervise(ctx) })
	case roll < 750:
		for _, c := range s.clusters() {
			s.acquire(c, namespace)
		}
	case roll < 810:
		s.release(namespace)
	case roll < 920:
		s.advance(time.Duration(s.rng.IntN(400)) * time.Millisecond)
	case roll < 923:
		s.sites[name].apply(&lockcmd.SetMemoryFull{Full: s.rng.IntN(4) == 0})
	case roll < 965:
		req := moveRequest(namespace, name)
		req.Revoke = s.rng.IntN(2) == 0
		s.spawn(func() { _ = s.request(hub, req) })
	case roll < 972:
		s.spawn(func() { _ = s.request(hub, &v1.AbortMoveRequest{Namespace: namespace}) })
	case roll < 982:
		s.backUp(name)
	case roll < 990:
		s.failOver(name)
	case roll < 996:
		s.followAdvice()
	default:
		s.disaster(pick(s, s.restorable))
	}
}

func (s *simulation) backUp(names ...string) {
	for _, name := range names {
		s.backups[name] = append(s.backups[name], s.sites[name].backup())
	}
}

// failOver leaves a deposed leader, which reads its old state and calls other clusters.
func (s *simulation) failOver(name string) {
	s.stale[name] = s.newCluster(name, must(locktable.Restore(bytes.NewReader(s.sites[name].backup()))))
	s.stale[name].down = true
	s.sites[name].restart()
	node := s.sites[name].node
	s.spawn(func() { node.checkMembership(s.t.Context()) })
}

func (s *simulation) disaster(name string) {
	switch roll := s.rng.IntN(20); {
	case roll < 2:
		s.copies = []*cluster{s.recovered(name, pick(s, s.backups[name]))}
	case roll < 3:
		// A wiped cluster is recognized only if some record of its ID survives, so older backups go.
		s.heal()
		for _, namespace := range namespaces {
			s.release(namespace)
			s.acquire(s.home(namespace), namespace)
		}
		s.wipe(name)
		s.wiped = append(s.wiped, name)
		clear(s.backups)
		s.backUp(clusterNames...)
	default:
		s.restore(name, pick(s, s.backups[name]))
		if roll < 10 {
			s.disaster(pick(s, s.restorable))
		}
	}
}

// followAdvice declares a wiped cluster lost if the directory suggests it.
func (s *simulation) followAdvice() {
	node := s.sites[hub].node
	for _, name := range s.wiped {
		advice := node.describe().GetError() + "\ncluster " + name + ": " + errorText(node.lastPoll(name).err)
		if strings.Contains(advice, "cluster "+name+": its cluster ID") || name == hub && strings.Contains(advice, "follows the directory") {
			s.logf("forget %s: %v", name, s.request(hub, forgetRequest(name)))
		}
	}
}

// heal runs the coordinator without faults until nothing is left to do.
func (s *simulation) heal() {
	for _, name := range clusterNames {
		s.sites[name].setPolicyFull(false)
		s.sites[name].apply(&lockcmd.SetMemoryFull{})
	}
	for range 30 {
		s.coordinate(s.sites[hub], time.Second)
		if s.isCalm() {
			s.coordinate(s.sites[hub], time.Second)
			if s.isCalm() {
				return
			}
		}
		s.followAdvice()
	}
	s.fatalf("no progress: %v", s.status())
}
