package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Config configures a chaos run.
type Config struct {
	Binary        string        // path of the holdfast binary
	ClientBinary  string        // path of a binary whose "client" command calls RunClient
	Dir           string        // data and log directory; if empty, a temporary one
	Faults        string        // comma-separated fault names, or "all"
	Duration      time.Duration // time during which new rounds are started
	RoundDuration time.Duration // time for which faults are injected into each cluster
	FaultDuration time.Duration // maximum time before a fault is reverted
	FaultInterval time.Duration // maximum time between recovery and the next fault
	Times         int           // stop after this many injections of each fault; 0 means no limit
	Nodes         int           // cluster size, 3 or 5; 0 uses both
	Crowd         int           // clients of the overload fault
	Seed          uint64

	Insecure         bool   // run without TLS, authentication, audit and encryption
	Failpoints       bool   // the server was built with the failpoints tag
	VisualizationDir string // directory for Porcupine's visualizations of failures
	Out              io.Writer
}

// FaultNames returns the names of all faults.
func FaultNames() (names []string) {
	for _, f := range allFaults {
		names = append(names, f.name)
	}
	return names
}

// selectedFaults parses c.Faults.
func (c Config) selectedFaults() (list []fault, err error) {
	if c.Faults == "all" {
		return allFaults, nil
	}
	for name := range strings.SplitSeq(c.Faults, ",") {
		i := slices.IndexFunc(allFaults, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown fault %q (available: %s)", name, strings.Join(FaultNames(), ", "))
		}
		list = append(list, allFaults[i])
	}
	return list, nil
}

// Run tests a series of fresh clusters and writes a report to config.Out. It returns an error if a
// check fails, a selected and supported fault was never injected, or ctx is cancelled.
func Run(ctx context.Context, config Config) error {
	faults, err := config.selectedFaults()
	if err != nil {
		return err
	}
	if config.Crowd < 1 && slices.ContainsFunc(faults, func(f fault) bool { return f.name == "overload" }) {
		return fmt.Errorf("--crowd is %d, but must be at least 1", config.Crowd)
	}
	keep := config.Dir != ""
	if !keep {
		if config.Dir, err = os.MkdirTemp(scratchDir(), "holdfast-chaos"); err != nil {
			return err
		}
	}
	var coverage *failpointCoverage
	if config.Failpoints {
		coverage = newFailpointCoverage(filepath.Join(config.Dir, "failpoints"), config.Times)
	}
	tb := newTestbed(config.Dir, 5, coverage)
	defer tb.close()
	if config.Insecure {
		tb.unsupported[capSecurity] = "the run uses --insecure"
	}
	if err := probeClockShift(config.Binary); err != nil {
		tb.unsupported[capClocks] = err.Error()
	}
	t := newTotals(config, faults, tb)
	if len(t.supported) == 0 {
		t.print()
		return errors.New("this host supports none of the selected faults")
	}
	fmt.Fprintf(config.Out, "seed %d, %v, data in %s\n", config.Seed, config.Duration, config.Dir)
	nextFault := newSchedule(t.supported, rand.New(rand.NewPCG(config.Seed, 0)))
	queue := &faultQueue{head: nextFault(), next: nextFault}
	deadline := time.Now().Add(config.Duration)
	for number := uint64(0); ctx.Err() == nil && t.shouldContinue(time.Now().Before(deadline)); number++ {
		if err := runRound(ctx, config, tb, number, queue, t); err != nil {
			t.print()
			return fmt.Errorf("round %d (seed %d; data in %s): %w", number, config.Seed, config.Dir, err)
		}
	}
	t.print()
	if missing := t.missing(); len(missing) > 0 && ctx.Err() == nil {
		return fmt.Errorf("supported faults were never injected: %s", strings.Join(missing, ", "))
	}
	if t.simpleOps == 0 && ctx.Err() == nil {
		return errors.New("no operations were checked for linearizability")
	}
	if t.hits == 0 && config.Duration >= time.Minute && ctx.Err() == nil { // a slow machine may fit none into a shorter run
		return errors.New("no cached grant was reused")
	}
	if !keep {
		err = os.RemoveAll(config.Dir)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("run interrupted: %w", context.Cause(ctx))
	}
	return err
}

// newSchedule returns a function that yields each fault once in random order, and then reshuffles.
func newSchedule(faults []fault, rng *rand.Rand) func() fault {
	var remaining []int
	return func() fault {
		if len(remaining) == 0 {
			remaining = rng.Perm(len(faults))
		}
		i := remaining[0]
		remaining = remaining[1:]
		return faults[i]
	}
}

// faultQueue lets a round see the next fault without taking it.
type faultQueue struct {
	head fault
	next func() fault
}

func (q *faultQueue) pop() (f fault) {
	f, q.head = q.head, q.next()
	return f
}

func runRound(ctx context.Context, config Config, tb *testbed, number uint64, queue *faultQueue, t *totals) error {
	nodes := config.Nodes
	if nodes == 0 {
		nodes = []int{3, 3, 5}[number%3]
	}
	r := newRound(config, tb, config.Seed+number)
	r.archiving = queue.head.newEpoch
	defer r.clean()
	defer r.stop()
	if err := r.startCluster(ctx, nodes); err != nil {
		return err
	}
	if err := r.startClients(); err != nil {
		return err
	}
	r.injectFaults(ctx, config.RoundDuration, queue)
	if v, ok := r.finish(); ok {
		t.add(r, v)
	}
	fmt.Fprintf(config.Out, "round %d: %d nodes, %d faults, %d operations\n", number, nodes, len(r.injections), t.sum.Completed)
	if r.failed() {
		r.saveArtifacts()
	}
	return r.err()
}

// shouldContinue reports whether to start another round. To tolerate slow machines, a run continues
// past its deadline as long as each round injects a fault that was still missing.
func (t *totals) shouldContinue(beforeDeadline bool) bool {
	before := t.lastMissing
	t.lastMissing = len(t.missing())
	return beforeDeadline && !t.reachedTarget() || t.lastMissing > 0 && t.lastMissing < before
}

// reachedTarget reports whether every fault was injected config.Times times.
func (t *totals) reachedTarget() bool {
	for _, f := range t.supported {
		n := t.faults[f.name].injected
		if f.needs == capFailpoints {
			n = t.coverage.minCrashes()
		}
		if n < t.config.Times {
			return false
		}
	}
	return t.config.Times > 0
}

// totals accumulates the statistics of a run.
type totals struct {
	config      Config
	unsupported map[string]string // reason by fault name
	supported   []fault
	start       time.Time
	lastMissing int                // number of faults not yet injected before the last round
	coverage    *failpointCoverage // nil if the server was built without failpoints

	rounds, leaderChanges, simpleOps int
	auditRecords, lockUses, hits     int
	sum                              check.Summary
	faults                           map[string]*faultStats
	effects                          map[string]int
	fenced, unfenced                 register
	growth                           usage
}

// faultStats measures availability during one type of fault.
type faultStats struct {
	injected int
	attempts int // attempts started while the fault was active
	fast     int // attempts that completed within one second
}

func newTotals(config Config, faults []fault, tb *testbed) *totals {
	t := &totals{config: config, unsupported: map[string]string{}, faults: map[string]*faultStats{}, effects: map[string]int{},
		start: time.Now(), lastMissing: len(faults) + 1, coverage: tb.coverage}
	for _, f := range faults {
		if !tb.supports(f.needs) {
			t.unsupported[f.name] = tb.unsupported[f.needs]
			continue
		}
		t.supported = append(t.supported, f)
		t.faults[f.name] = &faultStats{}
	}
	return t
}

func (t *totals) add(r *round, v roundResult) {
	t.rounds++
	t.leaderChanges += v.leaderChanges
	t.simpleOps += v.simpleOps
	t.lockUses, t.hits = t.lockUses+v.lockUses, t.hits+v.hits
	t.auditRecords += v.auditRecords
	addSummary(&t.sum, v.summary)
	for name, n := range r.effects {
		t.effects[name] += n
	}
	t.growth = usage{max(t.growth.goroutines, r.growth.goroutines), max(t.growth.files, r.growth.files)}
	t.fenced.add(r.registers.fenced)
	t.unfenced.add(r.registers.unfenced)
	for _, injection := range r.injections {
		f := t.faults[injection.fault]
		f.injected++
		for _, a := range v.attempts {
			if a.Call >= injection.from && a.Call <= injection.to {
				f.attempts++
				if a.Status == check.Completed && a.Return-a.Call <= time.Second {
					f.fast++
				}
			}
		}
	}
}

func addSummary(sum *check.Summary, s check.Summary) {
	sum.Entries += s.Entries
	sum.Commands += s.Commands
	sum.Completed += s.Completed
	sum.Unknown += s.Unknown
	sum.NotDone += s.NotDone
	sum.Resolved += s.Resolved
	sum.OutcomeEvents += s.OutcomeEvents
	sum.Grants += s.Grants
	sum.Expired += s.Expired
	sum.Deadlocks += s.Deadlocks
	sum.MaxToken = max(sum.MaxToken, s.MaxToken)
}

func (r *register) add(other register) {
	r.writes += other.writes
	r.lost += other.lost
	r.stale += other.stale
	r.rejected += other.rejected
}

// missing returns the supported faults that have not been injected.
func (t *totals) missing() (names []string) {
	for _, f := range t.supported {
		if t.faults[f.name].injected == 0 {
			names = append(names, f.name)
		}
	}
	return names
}

func (t *totals) print() {
	out, s := t.config.Out, t.sum
	fmt.Fprintf(out, "\n%d clusters in %v, %d leader changes\n", t.rounds, time.Since(t.start).Round(time.Second), t.leaderChanges)
	fmt.Fprintf(out, "%d entries, %d commands; attempts: %d completed, %d unknown (%d of them found in the log), %d not done; "+
		"%d outcome events\n", s.Entries, s.Commands, s.Completed, s.Unknown, s.Resolved, s.NotDone, s.OutcomeEvents)
	fmt.Fprintf(out, "%d grants, %d leases expired, %d deadlocks; %d operations also checked by Porcupine\n", s.Grants, s.Expired,
		s.Deadlocks, t.simpleOps)
	fmt.Fprintf(out, "cached locks:     %d uses checked, %d of them without a request\n", t.lockUses, t.hits)
	fmt.Fprintf(out, "fenced register:  %d writes, %d lost, %d stale, %d accesses rejected\n", t.fenced.writes,
		t.fenced.lost, t.fenced.stale, t.fenced.rejected)
	fmt.Fprintf(out, "without fencing:  %d writes, %d lost, %d stale\n", t.unfenced.writes, t.unfenced.lost, t.unfenced.stale)
	if !t.config.Insecure {
		fmt.Fprintf(out, "secured and encrypted: %d audit records verified\n", t.auditRecords)
	}
	fmt.Fprintf(out, "maximum growth per node after clients exited: %d goroutines, %d open files\n\n",
		t.growth.goroutines, t.growth.files)
	fmt.Fprintf(out, "%-26s %8s %10s %12s\n", "fault", "injected", "attempts", "within 1 s")
	for _, f := range t.supported {
		n := t.faults[f.name]
		share := "-"
		if n.attempts > 0 {
			share = fmt.Sprintf("%.1f %%", 100*float64(n.fast)/float64(n.attempts))
		}
		fmt.Fprintf(out, "%-26s %8d %10d %12s\n", f.name, n.injected, n.attempts, share)
	}
	for _, name := range slices.Sorted(maps.Keys(t.unsupported)) {
		fmt.Fprintf(out, "%-26s unsupported on this host: %s\n", name, t.unsupported[name])
	}
	for _, name := range slices.Sorted(maps.Keys(t.effects)) {
		fmt.Fprintf(out, "%8d %s\n", t.effects[name], name)
	}
	if t.coverage != nil {
		for _, name := range slices.Sorted(slices.Values(failpoint.Names)) {
			fmt.Fprintf(out, "%8d crashes at %s\n", t.coverage.crashes[name], name)
		}
	}
}
