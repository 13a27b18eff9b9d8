package modelcheck

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// A node misses the batches from firstMissed to lastMissed, and then installs a snapshot.
const firstMissed, lastMissed = 44, 47

// records compares a node's history and statistics (HF-19, HF-20) with what the model has done. The node restarts
// together with the table, falls behind once, and loses all its records in a recovery.
type records struct {
	dir     string // of the history; empty before the first batch
	history *history.Log
	stats   *stats.Recorder

	now              time.Time // wall time of the last batch
	intervals        []*interval
	samples          []sample
	hasGap, hasMoves bool // if false, every answer must be complete and exact
	// awayUntil is the last time at which each namespace was served by another cluster, which may have granted anything.
	awayUntil map[string]time.Time
	lastSeen  map[int64]seenHold // by grant, as of the last batch that the node applied
}

type seenHold struct {
	*interval
	metadata string
}

// interval is a hold or a wait in the model.
type interval struct {
	namespace, principal string
	owner                model.Owner
	arrival              model.Index // zero for a hold
	grant, token         int64       // zero for a wait
	claims               []model.Claim
	cached               bool // the grant is or was marked

	start, end    time.Time
	since, length model.Millis // since the grant or arrival, whereas a conversion starts a new interval
	from          model.Millis
	result        string // empty while it is open
}

// sample is what the statistics should count for one event.
type sample struct {
	at        time.Time
	namespace string
	names     []string
	counters  []stats.Counter
	ended     *interval // the wait or the last hold of a grant
	length    model.Millis
	marked    bool // the grant was still marked as cached when it ended
}

func (r *records) close() {
	if r.dir != "" {
		r.history.Close()
		_ = os.RemoveAll(r.dir)
	}
}

// replaceNode starts with an empty data directory.
func (r *records) replaceNode() {
	r.close()
	dir, err := os.MkdirTemp("", "modelcheck")
	if err != nil {
		panic(err)
	}
	r.dir, r.stats = dir, stats.NewRecorder()
	r.openHistory()
}

func (r *records) openHistory() {
	r.history = history.Open(history.Config{
		Dir: r.dir, NodeID: "n1", Cipher: encryption.None, MaxBytes: 1 << 30, MaxAge: 200 * 365 * 24 * time.Hour, Logger: slog.New(slog.DiscardHandler),
	})
}

// diffRecords passes an applied batch to the node's consumers, and checks some of their answers.
func (p *pair) diffRecords(b lockcmd.Batch, fx lockcmd.Effects, commands []model.Command, want model.Effects) string {
	r := &p.records
	if r.dir == "" {
		r.replaceNode()
		r.awayUntil = map[string]time.Time{}
	}
	r.now = time.Unix(lockcmd.EpochOrigin, 0).Add(time.Duration(fx.Time)*time.Millisecond + time.Duration(b.Index)*time.Microsecond)
	recovered := r.observe(p.model, commands, want)
	if difference := r.diffOpenIntervals(p.model); difference != "" {
		return difference
	}
	if recovered {
		r.replaceNode()
	}
	consumers := journal.Consumers{r.history, r.stats}
	if recovered || b.Index >= firstMissed && b.Index <= lastMissed {
		r.hasGap = true
		r.mergeUndoneChanges(p.model)
		consumers.Restored(journal.Snapshot{Index: b.Index, Time: fx.Time, Admission: p.table.AdmissionState()})
		return ""
	}
	r.lastSeen = map[int64]seenHold{}
	for _, g := range p.model.Grants {
		r.lastSeen[g.ID] = seenHold{r.find(model.Index{}, g.ID), g.Metadata}
	}
	consumers.Applied(&journal.Entry{Appended: r.now, Commands: b.Commands, Effects: fx})
	if b.Index%restoreEvery == 0 {
		r.history.Close()
		r.openHistory()
	}
	if len(r.intervals) == 0 {
		return ""
	}
	// Ask about a name that has been in use, its parent or a child.
	random := rand.New(rand.NewPCG(b.Index, uint64(len(r.samples))))
	basis := pick(random, r.intervals[random.IntN(len(r.intervals)):])
	name := pick(random, basis.claims).Name
	top, _, _ := strings.Cut(name, "/")
	name = pick(random, []string{name, name, top, name + "/below"})
	if !p.table.AdmissionState().Serves(basis.namespace) {
		return "" // a client would be redirected
	}
	return cmp.Or(r.diffHistory(p.table, random, basis.namespace, name),
		r.diffStats(p.table, random, basis.namespace, pick(random, []string{name, top, ""})))
}

// mergeUndoneChanges continues the holds whose metadata has changed and changed back during a gap (HF-20.4).
func (r *records) mergeUndoneChanges(m *model.Table) {
	for _, g := range m.Grants {
		seen, ok := r.lastSeen[g.ID]
		if ok && seen.result != "" && seen.metadata == g.Metadata && seen.token == g.Token && seen.hasClaims(g.Explicit) {
			current := r.find(model.Index{}, g.ID)
			r.intervals = slices.DeleteFunc(r.intervals, func(i *interval) bool { return i == current })
			seen.end, seen.length, seen.result, seen.cached = time.Time{}, 0, "", current.cached
		}
	}
}

// observe adds the model's effects to the intervals and samples, and reports whether the batch was a recovery.
func (r *records) observe(m *model.Table, commands []model.Command, fx model.Effects) (recovered bool) {
	for _, e := range fx.Events {
		r.observeEvent(e, fx.Time)
	}
	for i, c := range commands {
		result := fx.Results[i]
		recovered = recovered || c.Kind == "Recover" && result.Outcome == "DONE"
		if c.Kind == "SetPlacement" || c.Kind == "EnableSharding" {
			r.hasMoves = true
		}
		queued := slices.ContainsFunc(fx.Events, func(e model.Event) bool { return e.Kind == "queued" && e.Arrival.Offset == uint32(i) })
		refused := result.Outcome == "HELD" || result.Outcome == "SUSPENDED" && c.Wait == 0
		if !refused || result.First != 0 || queued || c.Kind == "Cancel" {
			continue
		}
		s := sample{at: r.now, namespace: c.Namespace, names: namesOf(c.Claims), counters: []stats.Counter{stats.Requests, stats.Contended, stats.Refused}}
		for _, session := range m.Sessions {
			if session.ID == result.Session {
				s.namespace = session.Namespace
			}
		}
		if c.Kind == "Convert" {
			s.names = []string{cmp.Or(c.Name, r.onlyName(c.Grant))}
		}
		r.samples = append(r.samples, s)
	}
	for _, namespace := range []string{"default", "other"} {
		if m.IsAway(namespace) {
			r.awayUntil[namespace] = r.now
		}
	}
	return recovered
}

func (r *records) observeEvent(e model.Event, t model.Millis) {
	s := sample{at: r.now, namespace: e.Namespace, names: namesOf(e.Claims)}
	count := func(condition bool, counters ...stats.Counter) {
		if condition {
			s.counters = append(s.counters, counters...)
		}
	}
	outcome, ended := e.Result.Outcome, e.Result.Ended
	switch e.Kind {
	case "granted", "converted":
		count(true, stats.Requests)
		count(e.Kind == "granted", stats.Acquisitions)
		r.observeGrant(e, t)
	case "metadata changed":
		g := e.Result.Grant
		r.open(e, &interval{grant: g.ID, token: g.Token, claims: g.Claims, cached: g.WasCached, since: r.end(r.find(model.Index{}, g.ID), "CONVERTED", t).since}, t)
	case "queued":
		count(true, stats.Requests, stats.Contended)
		r.open(e, &interval{arrival: e.Arrival, claims: e.Claims, since: t}, t)
	case "outcome":
		count(outcome == "GRANTED" && e.Converts == 0, stats.Acquisitions)
		count(outcome == "WAIT_LIMIT_REACHED" || outcome == "SUSPENDED", stats.Timeouts)
		count(outcome == "CANCELLED" || outcome == "REVOKED" || outcome == "SESSION_ENDED", stats.Cancellations)
		s.ended = r.end(r.find(e.Arrival, 0), outcome, t)
		if outcome == "GRANTED" {
			r.observeGrant(e, t)
		}
	case "grant ended":
		count(ended == "SESSION_EXPIRED" || ended == "LEASE_EXPIRED" || ended == "MAX_HOLD_REACHED", stats.Expirations)
		count(ended == "REVOKED", stats.Revocations)
		count(e.Result.Grant.WasCached, stats.CachedGrants)
		s.marked = e.Result.Grant.Cached
		s.ended = r.end(r.find(model.Index{}, e.Result.Grant.ID), strings.Replace(ended, "REACHED", "EXPIRED", 1), t)
	case "deadlock":
		count(true, stats.Deadlocks)
		for _, step := range e.Result.Cycle {
			s.names = append(s.names, step.Name)
		}
	}
	if s.ended != nil {
		s.length = t - s.ended.since
	}
	r.samples = append(r.samples, s)
}

// observeGrant starts a hold, unless the grant is unchanged because it was re-entered.
func (r *records) observeGrant(e model.Event, t model.Millis) {
	g := e.Result.Grant
	next := &interval{grant: g.ID, token: g.Token, claims: g.Claims, cached: g.WasCached, since: t}
	if old := r.find(model.Index{}, g.ID); old != nil {
		if old.token == g.Token && old.hasClaims(g.Claims) {
			return
		}
		next.since = r.end(old, "CONVERTED", t).since
	}
	r.open(e, next, t)
}

func (r *records) open(e model.Event, i *interval, t model.Millis) {
	i.namespace, i.principal, i.owner, i.start, i.from = e.Namespace, e.Principal, e.Owner, r.now, t
	r.intervals = append(r.intervals, i)
}

func (r *records) end(i *interval, result string, t model.Millis) *interval {
	i.end, i.length, i.result = r.now, t-i.from, strings.ToLower(result)
	return i
}

// hasClaims ignores what can change during an interval: the size of a semaphore, and the slots of a request.
func (i *interval) hasClaims(claims []model.Claim) bool {
	return slices.EqualFunc(i.claims, claims, func(a, b model.Claim) bool {
		a.Permits = b.Permits
		if i.arrival != (model.Index{}) {
			a.Slots = b.Slots
		}
		return a == b
	})
}

// find returns an open wait or hold, or nil.
func (r *records) find(arrival model.Index, grant int64) *interval {
	for _, i := range slices.Backward(r.intervals) {
		if i.result == "" && i.arrival == arrival && i.grant == grant {
			return i
		}
	}
	return nil
}

// onlyName returns the name of a grant that had one claim at some time, for a conversion that omits it.
func (r *records) onlyName(grant int64) string {
	for _, i := range r.intervals {
		if i.grant == grant && len(i.claims) == 1 {
			return i.claims[0].Name
		}
	}
	return ""
}

// diffOpenIntervals checks the intervals, which come from the model's events, against its state.
func (r *records) diffOpenIntervals(m *model.Table) string {
	open := 0
	for _, i := range r.intervals {
		if i.result == "" {
			open++
		}
	}
	for _, g := range m.Grants {
		if i := r.find(model.Index{}, g.ID); i == nil || i.token != g.Token || !i.hasClaims(g.Explicit) {
			return fmt.Sprintf("the events leave grant %d as %+v, but it has token %d and %v", g.ID, i, g.Token, g.Explicit)
		}
	}
	if want := len(m.Grants) + len(m.Queue) + len(m.Decided); open != want {
		return fmt.Sprintf("the events leave %d grants and requests, but there are %d", open, want)
	}
	return ""
}

func namesOf(claims []model.Claim) (names []string) {
	for _, c := range claims {
		names = append(names, c.Name)
	}
	return names
}

// isWithin reports whether name is prefix or one of its descendants. The empty prefix contains all names.
func isWithin(name, prefix string) bool {
	return prefix == "" || strings.HasPrefix(name+"/", prefix+"/")
}
