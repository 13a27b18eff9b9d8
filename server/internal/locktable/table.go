package locktable

import (
	"cmp"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/deadlock"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// endedSessionRetention is how long ended sessions and their nonces are retained: 10 minutes
// (HF-4.12, HF-7.4).
const endedSessionRetention lockcmd.Millis = 600_000

// engine implements Table.
type engine struct {
	state    *state.State
	detector *deadlock.Detector

	// The current batch.
	budget         int // remaining units of Tuning.BatchWork
	allowed        allowances
	skipBlockers   bool
	evictionsDone  bool
	provedRevert   bool
	results        []lockcmd.Result
	events         []lockcmd.Event
	orders         []lockcmd.LockOrder
	result         *lockcmd.Result     // result of the current command
	currentRequest *state.Request      // if this request finishes, its outcome becomes the result
	converted      *lockcmd.HoldRecord // Event.Before of the next event; set by setClaim and changeMetadata

	digestBuf  encoding.Encoder
	claimArena []lockcmd.Claim // see allocClaims
}

// New returns an empty table.
func New() Table { return NewWithTuning(lockcmd.DefaultTuning) }

// NewWithTuning returns an empty table with custom tuning. It is intended for tests.
func NewWithTuning(tuning lockcmd.Tuning) Table {
	t := newEngine(state.New(tuning))
	t.state.Globals.Limits = lockcmd.DefaultLimits
	t.state.Globals.Version = lockcmd.InitialVersion
	t.state.Store.Add(&t.state.Globals)
	t.state.Store.FlushDirty(0)
	return t
}

func newEngine(st *state.State) *engine {
	return &engine{state: st, detector: deadlock.NewDetector(st)}
}

// StateOf gives packages view and invariant access to a table's state. Nothing else may call it.
func StateOf(t Table) *state.State { return t.(*engine).state }

func (t *engine) Apply(b lockcmd.Batch) lockcmd.Effects {
	admissionBefore := t.state.Admission
	t.state.At = lockcmd.Index{Entry: b.Index}
	t.budget = t.state.Tuning.BatchWork
	t.startCounting()
	t.events, t.orders, t.skipBlockers = t.events[:0], t.orders[:0], b.SkipBlockers
	t.state.Store.Touch(t.state.Globals.Header())
	t.state.Globals.Index = b.Index
	t.activateVersion(&b)
	t.state.BatchVersion, t.provedRevert = t.versionFor(&b), false
	t.advanceTime(b.Stamp, b.Commands)
	t.drainBacklog()
	t.resolveRemainingDeadlocks()
	results := t.resultBuffer(len(b.Commands))
	for i, c := range b.Commands {
		t.state.At.Offset = uint32(i)
		results[i] = lockcmd.Result{}
		t.result = &results[i]
		if c.MinVersion() > t.state.BatchVersion {
			t.reject(lockcmd.InvalidVersion)
		} else if !t.state.Globals.Sharding.Enabled() || t.require(admit.Served(t.state, c)) {
			t.execute(c)
		}
		t.result.At = t.state.At
		t.drainBacklog()
		t.finalizeResult()
	}
	t.result = nil
	t.admitDeferred()
	t.notifyListeners()
	t.finishBacklog()
	t.takeSuspectNamespaces()
	t.refreshFirstTimer()
	t.state.Meter = nil
	t.purgeEndedSessions()
	t.state.Store.FlushDirty(state.MaxDirty)
	effects := lockcmd.Effects{
		Index: b.Index, Time: t.state.Globals.Time, Results: results, Events: t.events, Orders: t.orders,
		Backlog: t.state.HasBacklog() || t.state.HasDueTimer() || !t.evictionsDone, Steps: t.allowed.work.Steps,
		Grace: t.state.GraceCause(), ProvedRevert: t.provedRevert, Version: t.state.Globals.Version,
	}
	if t.state.Admission != admissionBefore {
		effects.Admission = t.state.Admission
	}
	return effects
}

// resultBuffer returns a reused slice of n results. Apply clears each one just before filling it
// in.
func (t *engine) resultBuffer(n int) []lockcmd.Result {
	if cap(t.results) < n {
		t.results = make([]lockcmd.Result, n)
	}
	t.results = t.results[:n]
	return t.results
}

// finalizeResult updates the queue position and session deadline in the result, because the grants
// and deadlock resolution that followed the command may have changed them.
func (t *engine) finalizeResult() {
	if r := t.currentRequest; r != nil && !r.Dropped {
		t.setQueued(r)
	}
	t.currentRequest = nil
	if t.result.SessionDeadline > 0 {
		t.result.SessionDeadline = 0
		t.setResultSession(t.state.Session(t.result.Session))
	}
}

func (t *engine) succeed() { t.result.Outcome = lockcmd.Done }

func (t *engine) reject(reason lockcmd.Rejection) {
	t.result.Outcome, t.result.Rejection = lockcmd.Rejected, reason
}

// bootstrap sets the cluster's identity and its first token. Later Bootstrap commands have no effect.
func (t *engine) bootstrap(c *lockcmd.Bootstrap) {
	if t.state.Globals.ClusterID == "" {
		t.state.Globals.ClusterID = strings.Clone(c.ClusterID)
		t.state.Globals.SessionKey = c.SessionKey
		t.state.Globals.TokenCounter = max(t.state.Globals.TokenCounter, c.TokenFloor)
	}
	t.succeed()
}

func (t *engine) emit(e lockcmd.Event) {
	t.state.Meter.Add(state.EventSteps + len(e.Claims) + len(e.Cycle))
	e.At = t.state.At
	e.Before, t.converted = t.converted, nil
	t.events = append(t.events, e)
}

func (t *engine) ClusterID() string { return t.state.Globals.ClusterID }

func (t *engine) Epoch() uint32 { return t.state.Globals.Epoch }

func (t *engine) Time() lockcmd.Millis { return t.state.Globals.Time }

func (t *engine) Index() uint64 { return t.state.Globals.Index }

func (t *engine) SemanticsVersion() uint32 { return t.state.Globals.Version }

func (t *engine) AdmissionState() *lockcmd.AdmissionState { return t.state.Admission }

func (t *engine) Hash() uint64 {
	t.state.Store.FlushDirty(0)
	return t.state.Store.Hash
}

func (t *engine) Usage(scope lockcmd.QuotaScope, name string) lockcmd.Usage {
	if a := t.state.Accounts[scope][name]; a != nil {
		return a.Usage
	}
	return lockcmd.Usage{}
}

func (t *engine) Status() Status {
	sessions := 0
	for _, a := range t.state.Accounts[lockcmd.PrincipalScope] {
		sessions += int(a.Sessions)
	}
	return Status{
		ClusterID: t.state.Globals.ClusterID, Index: t.state.Globals.Index, Time: t.state.Globals.Time, Epoch: t.state.Globals.Epoch,
		SemanticsVersion: t.state.Globals.Version, Sessions: sessions, Grants: t.state.GrantCount, Waiting: t.state.WaiterCount,
		Limits: t.state.Globals.Limits, MemoryFull: t.state.Globals.MemoryFull, GraceRemaining: t.state.GraceRemaining(),
		Freezes: t.state.FreezeCount, Memory: t.state.Memory, Capacity: t.state.Globals.Capacity, GraceCause: t.state.GraceCause(),
	}
}

// Status summarizes the table.
type Status struct {
	ClusterID        string
	Index            uint64
	Time             lockcmd.Millis
	Epoch            uint32
	SemanticsVersion uint32
	Sessions         int
	Grants           int
	Waiting          int
	Freezes          int
	Limits           lockcmd.Limits
	MemoryFull       bool
	Memory           lockcmd.MemoryUsage
	Capacity         lockcmd.Capacity
	GraceRemaining   lockcmd.Millis
	GraceCause       lockcmd.GraceCause
}

// require reports whether a check has passed. Otherwise it makes the rejection the result of the current command.
func (t *engine) require(no *admit.Rejection) bool {
	if no != nil {
		t.rejectWith(no)
	}
	return no == nil
}

func (t *engine) rejectWith(no *admit.Rejection) {
	t.reject(no.Reason)
	r := t.result
	r.Cause, r.Name, r.Limit, r.Quota, r.Namespace = no.Cause, no.Name, no.Limit, no.Quota, cmp.Or(no.Namespace, r.Namespace)
}
