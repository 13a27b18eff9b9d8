package locktable_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// block models a scope of a program: it acquires a lock, runs its children concurrently, waits for
// them, and releases the lock.
type block struct {
	claim    lockcmd.Claim
	parent   *block
	children []*block
	grant    lockcmd.GrantID
	running  int // children that have not finished
}

// randomBlock builds a tree of blocks. An ordered tree cannot deadlock: each child stays within its
// parent's lock or moves on to a later top-level name.
func randomBlock(rng *rand.Rand, parent *block, depth int, ordered bool) *block {
	root, mode := string(rune('a'+rng.IntN(2))), []lockcmd.Mode{lockcmd.X, lockcmd.X, lockcmd.S}[rng.IntN(3)]
	if ordered && parent != nil {
		root = string(rune(parent.claim.Name[0] + 1))
		if rng.IntN(3) > 0 {
			root, mode = parent.claim.Name, min(mode, parent.claim.Mode)
		}
	}
	b := &block{claim: lockcmd.Claim{Name: root + []string{"", "/x", "/y"}[rng.IntN(3)], Mode: mode}, parent: parent}
	for range rng.IntN(depth + 1) {
		b.children = append(b.children, randomBlock(rng, b, depth-1, ordered))
	}
	b.running = len(b.children)
	return b
}

func (b *block) parents() (refs []lockcmd.GrantRef) {
	for p := b.parent; p != nil; p = p.parent {
		refs = append(refs, lockcmd.GrantRef{Grant: p.grant})
	}
	return refs
}

// program runs blocks against a table in a random interleaving.
type program struct {
	*tabletest.Fixture
	rng      *rand.Rand
	runnable []*block
	byOwner  map[string]*block
	victims  int
}

func (p *program) finish(b *block) {
	if b.parent != nil {
		b.parent.running--
		if b.parent.running == 0 {
			p.runnable = append(p.runnable, b.parent)
		}
	}
}

func (p *program) step() {
	i := p.rng.IntN(len(p.runnable))
	b := p.runnable[i]
	p.runnable = slices.Delete(p.runnable, i, i+1)
	var command lockcmd.Command = &lockcmd.Release{Caller: lockcmd.Caller{Session: 1}, Grant: b.grant}
	if b.grant == 0 {
		owner := strconv.Itoa(len(p.byOwner))
		p.byOwner[owner] = b
		command = &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: 1}, Owner: owner, Claims: []lockcmd.Claim{b.claim}, WaitLimit: tabletest.Day,
			Priority: int32(p.rng.IntN(5) / 4), Parents: b.parents(),
		}
	}
	for _, e := range p.Send([]lockcmd.Command{command}).Events {
		switch b := p.byOwner[e.Owner]; {
		case e.Kind == lockcmd.EventGranted || e.Outcome == lockcmd.Granted:
			b.grant = e.Grant.ID
			p.runnable = append(p.runnable, b.children...)
			if b.running == 0 {
				p.runnable = append(p.runnable, b)
			}
		case e.Outcome == lockcmd.DeadlockVictim:
			p.victims++
			p.finish(b)
		case e.Kind == lockcmd.EventGrantEnded:
			p.finish(b)
		}
	}
}

// HF-5.4, HF-8.2, HF-8.5: programs of nested blocks always finish, and those that follow a lock
// order are never chosen as deadlock victims.
func TestNestedProgramsFinish(t *testing.T) {
	victims := 0
	for seed := range uint64(2000) {
		ordered := seed%4 != 0
		p := &program{Fixture: tabletest.NewFixture(1), rng: rand.New(rand.NewPCG(seed, 0)), byOwner: map[string]*block{}}
		for range 5 {
			p.runnable = append(p.runnable, randomBlock(p.rng, nil, 4, ordered))
		}
		for len(p.runnable) > 0 {
			p.step()
		}
		if remaining := view.DumpLocks(p.Fixture.Table); remaining != "" {
			t.Fatalf("seed %d: undetected deadlock:\n%s", seed, remaining)
		}
		if ordered && p.victims > 0 {
			t.Errorf("seed %d: %d victims in a program that cannot deadlock", seed, p.victims)
		}
		victims += p.victims
	}
	if victims == 0 {
		t.Error("no program deadlocked")
	}
}

// BenchmarkApplySiblings queues 10,000 tasks of one job for a lock and then hands the lock from each
// to the next, while another session waits for the job's lock.
func BenchmarkApplySiblings(b *testing.B) {
	const tasks = 10_000
	for _, name := range []string{"other", "job/x", "job"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f := tabletest.NewFixture(2)
				f.MustApply(b, f.AcquireX(1, "", "job"), lockcmd.Granted)
				f.MustApply(b, f.AcquireX(2, "", "job"), lockcmd.Queued)
				for i := range tasks {
					f.Send([]lockcmd.Command{&lockcmd.Acquire{
						Caller: lockcmd.Caller{Session: 1}, Owner: fmt.Sprint(i), Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, WaitLimit: tabletest.Day,
						Parents: []lockcmd.GrantRef{{Grant: 1}},
					}})
				}
				for i := range tasks {
					f.MustApply(b, &lockcmd.Release{Caller: lockcmd.Caller{Session: 1}, Grant: lockcmd.GrantID(2 + i)}, lockcmd.Done)
				}
			}
		})
	}
}

// HF-12.1: step counts decide what a batch does, so a restore must not change them. It does change how the holds
// of an owner that once had two grants are found.
func TestEndingParentTakesEqualStepsAfterRestore(t *testing.T) {
	f := tabletest.NewFixture(3)
	other := f.MustApply(t, f.AcquireX(1, "", "b"), lockcmd.Granted).Grant.ID
	parent := f.MustApply(t, f.AcquireX(1, "", "a"), lockcmd.Granted).Grant.ID
	f.MustApply(t, &lockcmd.Release{Caller: f.Caller(1, 0), Grant: other}, lockcmd.Done)
	child := f.AcquireX(2, "", "a")
	child.Parents = []lockcmd.GrantRef{{Grant: parent, Session: 1}}
	f.MustApply(t, child, lockcmd.Granted)
	f.MustApply(t, f.AcquireX(3, "", "a"), lockcmd.Queued)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "", "a/x"), lockcmd.Queued)

	restored := f.Restored(t)
	batch := lockcmd.Batch{Index: f.LastIndex + 1, Commands: []lockcmd.Command{&lockcmd.RevokeGrant{Grant: parent}}}
	if got, want := restored.Apply(batch).Steps, f.Apply(batch).Steps; got != want {
		t.Errorf("the restored table took %d steps, want %d", got, want)
	}
}
