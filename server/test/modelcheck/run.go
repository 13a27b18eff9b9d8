package modelcheck

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// coverage counts the cases that the scenarios exercised.
type coverage struct {
	scenarios, batches, commands int
	arrivals, contended          int // new acquires and upgrades, and those not granted immediately
	restores, backlogs           int
	predictedWaits               int // acquires that MustWait predicted would block
	kinds, outcomes, rejections  map[string]int
	ends                         map[string]int
	situations                   map[situation]int
	victims, reordered           map[int]int // resolved cycles by length
}

const (
	accessWithdrawn = "wait without access"
	failedWait      = "wait failed for "
)

var quotaRejections = []string{"namespace sessions", "namespace grants", "namespace waiters",
	"principal sessions", "principal grants", "principal waiters"}

func newCoverage() *coverage {
	return &coverage{kinds: map[string]int{}, outcomes: map[string]int{}, rejections: map[string]int{},
		ends: map[string]int{}, situations: map[situation]int{}, victims: map[int]int{}, reordered: map[int]int{}}
}

// add counts a batch. situations has those of its commands, judged by the state before the batch.
func (cov *coverage) add(b lockcmd.Batch, situations []situation, fx lockcmd.Effects) {
	cov.batches++
	cov.commands += len(b.Commands)
	if b.Index%restoreEvery == 0 {
		cov.restores++
	}
	if fx.Backlog {
		cov.backlogs++
	}
	waited := map[lockcmd.Index]bool{}
	for _, e := range fx.Events {
		switch e.Kind {
		case lockcmd.EventQueued:
			waited[e.Arrival] = true
			cov.arrivals++
			cov.contended++
			cov.outcomes[outcomes[lockcmd.Queued]]++
		case lockcmd.EventGranted, lockcmd.EventConverted:
			cov.arrivals++
		case lockcmd.EventOutcome:
			cov.outcomes[outcomes[e.Outcome]]++
			if lockcmd.IsFailure(e.Outcome, e.Cause) {
				cov.ends[failedWait+causeName(e.Cause)]++
			} else if e.Outcome == lockcmd.Revoked && e.Ended == lockcmd.NotEnded {
				cov.ends[accessWithdrawn]++
			}
		case lockcmd.EventGrantEnded:
			cov.ends["grant "+reasons[e.Ended]]++
		case lockcmd.EventSessionEnded:
			cov.ends["session "+reasons[e.Ended]]++
		case lockcmd.EventDeadlock:
			if e.Victim == (lockcmd.Index{}) {
				cov.reordered[len(e.Cycle)]++
			} else {
				cov.victims[len(e.Cycle)]++
			}
		}
	}
	for i, r := range fx.Results {
		cov.kinds[strings.TrimPrefix(fmt.Sprintf("%T", b.Commands[i]), "*lockcmd.")]++
		if r.Rejection != lockcmd.NoRejection {
			cov.rejections[rejections[r.Rejection]]++
		}
		if r.Outcome != lockcmd.Rejected && r.First == 0 {
			cov.situations[situations[i]]++
		}
		if q := r.Quota; q.Resource != lockcmd.NoResource {
			cov.rejections[fmt.Sprint(q.Scope, q.Resource)]++
		}
		if lockcmd.IsRefusal(b.Commands[i], &r) && r.First == 0 {
			cov.arrivals++
			cov.contended++
		}
		if !waited[r.At] && r.Outcome != lockcmd.Queued {
			cov.outcomes[outcomes[r.Outcome]]++
		}
	}
}

func (cov *coverage) merge(o *coverage) {
	cov.scenarios += o.scenarios
	cov.batches += o.batches
	cov.commands += o.commands
	cov.arrivals += o.arrivals
	cov.contended += o.contended
	cov.restores += o.restores
	cov.backlogs += o.backlogs
	cov.predictedWaits += o.predictedWaits
	mergeMap(cov.kinds, o.kinds)
	mergeMap(cov.outcomes, o.outcomes)
	mergeMap(cov.rejections, o.rejections)
	mergeMap(cov.ends, o.ends)
	mergeMap(cov.situations, o.situations)
	mergeMap(cov.victims, o.victims)
	mergeMap(cov.reordered, o.reordered)
}

func mergeMap[K comparable](to, from map[K]int) {
	for k, v := range from {
		to[k] += v
	}
}

// missing describes gaps in coverage: under 30% contention, fewer than minCount occurrences of an
// outcome or of predicted waits, or a rejection, situation or cycle length that never occurred.
func (cov *coverage) missing(minCount int) (all []string) {
	if cov.contended*100 < cov.arrivals*30 {
		all = append(all, fmt.Sprintf("%d of %d requests contended, want 30 %%", cov.contended, cov.arrivals))
	}
	for _, name := range outcomes[1:] {
		if cov.outcomes[name] < minCount {
			all = append(all, fmt.Sprintf("outcome %s occurred %d times, want at least %d", name, cov.outcomes[name], minCount))
		}
	}
	if cov.ends[accessWithdrawn] == 0 {
		all = append(all, "no policy change ended a wait")
	}
	for _, cause := range []string{"parent", "take", "slots"} {
		if cov.ends[failedWait+cause] == 0 {
			all = append(all, "no "+failedWait+cause)
		}
	}
	for _, name := range slices.Concat(rejections[1:], quotaRejections) {
		if name != "" && cov.rejections[name] == 0 { // those of the step limits have no name, because the model has no steps
			all = append(all, "no rejection "+name)
		}
	}
	for _, s := range allSituations() {
		if cov.situations[s] == 0 {
			all = append(all, fmt.Sprintf("no %s: %s", s.shape, s.condition))
		}
	}
	if cov.predictedWaits < minCount {
		all = append(all, fmt.Sprintf("%d predicted waits, want at least %d", cov.predictedWaits, minCount))
	}
	for length := 2; length <= 8; length++ {
		if cov.victims[length]+cov.reordered[length] == 0 {
			all = append(all, fmt.Sprintf("no cycle of length %d", length))
		}
	}
	return all
}

// print shows the counts as a table.
func (cov *coverage) print(w io.Writer) {
	share := 0
	if cov.arrivals > 0 {
		share = 100 * cov.contended / cov.arrivals
	}
	fmt.Fprintf(w, "%-28s %12d\n%-28s %12d\n%-28s %12d\n", "scenarios", cov.scenarios, "batches", cov.batches,
		"commands", cov.commands)
	fmt.Fprintf(w, "%-28s %12d\n%-28s %12d\n", "restored from a snapshot", cov.restores,
		"batches that left a backlog", cov.backlogs)
	fmt.Fprintf(w, "%-28s %12d  (%d %% of %d)\n", "contended on arrival", cov.contended, share, cov.arrivals)
	fmt.Fprintf(w, "%-28s %12d\n", "predicted waits", cov.predictedWaits)
	for _, part := range []struct {
		title string
		rows  map[string]int
	}{{"command", cov.kinds}, {"outcome", cov.outcomes}, {"rejection", cov.rejections}, {"end", cov.ends}} {
		for _, key := range sortedKeys(part.rows) {
			fmt.Fprintf(w, "%-28s %12d\n", part.title+" "+key, part.rows[key])
		}
	}
	for _, s := range allSituations() {
		fmt.Fprintf(w, "%-28s %12d  (%s)\n", s.condition, cov.situations[s], s.shape)
	}
	lengths := map[int]int{}
	mergeMap(lengths, cov.victims)
	mergeMap(lengths, cov.reordered)
	for _, l := range sortedKeys(lengths) {
		fmt.Fprintf(w, "%-28s %12d  (%d aborted a victim, %d reordered a queue)\n", fmt.Sprint("cycles of ", l), lengths[l],
			cov.victims[l], cov.reordered[l])
	}
}

func sortedKeys[K int | string](m map[K]int) (keys []K) {
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// failure is a scenario in which the table and the model disagree.
type failure struct {
	seed       uint64
	tuning     lockcmd.Tuning
	batches    []lockcmd.Batch
	difference string
}

// batchesPerScenario is small because many short scenarios find more bugs than a few long ones.
const batchesPerScenario = 70

// randomTuning usually lowers the limits of HF-2.3, HF-2.3a, HF-4.6 and HF-7.2 so that a short
// scenario can reach them.
func randomTuning(c chooser) lockcmd.Tuning {
	return lockcmd.Tuning{
		BatchWork:        pick(&generator{chooser: c}, []int{1, 2, 3, 5, 8, 1024, 1024}),
		PassLimit:        pick(&generator{chooser: c}, []int{1, 2, 3, 3, 5, 64}),
		DedupEntries:     pick(&generator{chooser: c}, []int{2, 4, 10, 1024}),
		RetainedSessions: pick(&generator{chooser: c}, []int{1, 3, 1000, 1000}),
		Tokens:           1 + c.IntN(4),
		Declarations:     pick(c, []int{3, 256, 256}),
	}
}

// runSeed runs the scenario for a seed. It returns nil if the table and the model agree.
func runSeed(seed uint64, cov *coverage) *failure {
	random := rand.New(rand.NewPCG(seed, 1))
	return runScenario(random, batchesPerScenario, seed, cov)
}

func runScenario(c chooser, length int, seed uint64, cov *coverage) *failure {
	tuning := randomTuning(c)
	g, p := newGenerator(c), newPair(tuning)
	defer p.records.close()
	cov.scenarios++
	var batches []lockcmd.Batch
	for range length {
		b := g.batch()
		batches = append(batches, b)
		situations := make([]situation, len(b.Commands))
		for i, command := range b.Commands {
			situations[i] = situationOf(p.table, command)
		}
		fx, difference := p.apply(b)
		if difference != "" {
			return &failure{seed, tuning, batches, difference}
		}
		cov.add(b, situations, fx)
		g.observe(b, fx)
	}
	cov.predictedWaits += p.mustWait
	return nil
}
