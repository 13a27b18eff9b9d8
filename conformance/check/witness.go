package check

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// Verify checks a history against its log and returns the first violation. Because the log supplies
// the order of commands, no search is needed. The checks are:
//
//   - Each response equals the model's result at its log position, and no two share a position.
//   - A call that returned before another began precedes it in the log (linearizability).
//   - Each logged command was sent by a client and was not reported as "not done".
//   - The effects recorded on replicas equal those of the model.
//   - Tokens increase (HF-6.1), and nothing expires early (HF-2.6).
func Witness(h History) (Summary, error) {
	w := &witness{history: h, model: model.New(h.Tuning), at: map[model.Index]*Attempt{}, trust: newTrust(h)}
	for _, step := range []func() error{w.places, w.replay, w.fates, w.order, w.heard} {
		if err := step(); err != nil {
			return w.summary, err
		}
	}
	return w.summary, nil
}

type witness struct {
	history History
	model   *model.Table
	at      map[model.Index]*Attempt // completed attempts by log position
	logged  map[string][]model.Index // log positions by commandKey
	asked   map[string]*asked
	told    map[[2]uint64]model.Result // waiter outcomes by session and request ID
	applied map[uint64]time.Duration
	tokens  tokens
	trust   *trust
	summary Summary
}

// indexResponses fills in responses and rejects duplicate log positions.
func (w *witness) places() error {
	for i := range w.history.Attempts {
		a := &w.history.Attempts[i]
		switch a.Fate {
		case Unknown:
			w.summary.Unknown++
			continue
		case NotDone:
			w.summary.NotDone++
			continue
		case Answered:
		}
		w.summary.Answered++
		if other := w.at[a.Result.At]; other != nil {
			return fmt.Errorf("two responses have log position %v:\n%v\n%v", a.Result.At, other, a)
		}
		w.at[a.Result.At] = a
	}
	return nil
}

// replay applies the log to the model and compares the effects with those of replicas and clients.
func (w *witness) replay() error {
	w.logged, w.applied = map[string][]model.Index{}, map[uint64]time.Duration{}
	w.told = map[[2]uint64]model.Result{}
	var last uint64
	commands := map[uint64]int{} // command count by entry index
	for _, e := range w.history.Log {
		if e.Index <= last {
			return fmt.Errorf("entry %d comes after entry %d", e.Index, last)
		}
		last = e.Index
		w.applied[e.Index], commands[e.Index] = e.Applied, len(e.Commands)
		w.summary.Entries++
		w.summary.Commands += len(e.Commands)
		fx := w.model.Apply(e.Batch)
		if e.Effects != nil {
			if d := Differ(*e.Effects, e.Shows(fx)); d != "" {
				return fmt.Errorf("entry %d: effects differ (-replica +model):\n%s", e.Index, d)
			}
		}
		if err := w.entry(e, fx); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	for place, a := range w.at {
		if int(place.Offset) >= commands[place.Entry] {
			return fmt.Errorf("response position %v is not in the log:\n%v", place, a)
		}
	}
	return nil
}

func (w *witness) entry(e Entry, fx model.Effects) error {
	for i, c := range e.Commands {
		place := model.Index{Entry: e.Index, Offset: uint32(i)}
		key := contents(c)
		w.logged[key] = append(w.logged[key], place)
		a := w.at[place]
		if a == nil {
			continue
		}
		says := fx.Results[i]
		if a.Outline {
			says = outline(c.Kind, says)
		}
		switch {
		case contents(a.Command) != key:
			return fmt.Errorf("response belongs to another command:\n%v\n%+v", a, c)
		case !reflect.DeepEqual(a.Result, says):
			return fmt.Errorf("response differs (-client +model):\n%v\n%s", a,
				fields(a.Result, says))
		case a.Time != fx.Time:
			return fmt.Errorf("response has cluster time %d, want %d:\n%v", a.Time, fx.Time, a)
		case a.Return < e.Applied:
			return fmt.Errorf("command returned at %v, before any replica applied it at %v:\n%v", a.Return, e.Applied, a)
		}
		w.trust.answered(a)
	}
	for _, event := range fx.Events {
		if err := w.tokens.saw(event); err != nil {
			return err
		}
		if err := w.trust.ended(event, e); err != nil {
			return err
		}
		switch event.Kind {
		case "deadlock":
			w.summary.Deadlocks++
		case "granted":
			w.summary.Grants++
		case "outcome":
			w.told[[2]uint64{event.Owner.Session, event.Request}] = event.Result
			if event.Result.Outcome == "GRANTED" {
				w.summary.Grants++
				w.trust.granted(event)
			}
		}
	}
	w.summary.Tokens, w.summary.Expired = w.tokens.greatest, w.trust.expired
	w.summary.SlimmestLease = w.trust.slimmest
	return nil
}

// attemptStats summarizes all attempts with the same command.
type asked struct {
	may, notDone, answered int
	first                  *Attempt
	mayFrom                time.Duration // start of the first attempt that may have executed
}

// checkExecutionCounts checks that every logged command is explained by an earlier attempt.
func (w *witness) fates() error {
	all := map[string]*asked{}
	w.asked = all
	for i := range w.history.Attempts {
		a := &w.history.Attempts[i]
		key := contents(a.Command)
		k := all[key]
		if k == nil {
			k = &asked{first: a, mayFrom: Never}
			all[key] = k
		}
		if a.Call < k.first.Call {
			k.first = a
		}
		if a.Fate != NotDone {
			k.mayFrom = min(k.mayFrom, a.Call)
		}
		switch a.Fate {
		case NotDone:
			k.notDone++
		case Answered:
			k.answered++
			k.may++
		case Unknown:
			k.may++
		}
	}
	for key, places := range w.logged {
		k, applied := all[key], w.applied[places[0].Entry]
		switch {
		case k == nil && ofTheService(key):
			continue
		case k == nil:
			return fmt.Errorf("no client sent the command at %v: %s", places[0], key)
		case applied < k.first.Call:
			return fmt.Errorf("command at %v was applied before it was sent: %v", places[0], k.first)
		case w.history.Repeats && k.may > 0 && applied >= k.mayFrom:
		case applied < k.mayFrom, len(places) > k.may && k.notDone > 0:
			return fmt.Errorf("command was reported as not done but is in the log at %v: %v", places, k.first)
		case len(places) > k.may:
			return fmt.Errorf("command was sent %d times but logged %d times, at %v: %v", k.may, len(places),
				places, k.first)
		}
		w.summary.Resolved += max(0, len(places)-k.answered)
	}
	return nil
}

// isInternalCommand reports whether key describes a command that nodes propose on their own.
func ofTheService(key string) bool {
	return strings.HasPrefix(key, "{Kind:Bootstrap ") || strings.HasPrefix(key, "{Kind:SetSemantics ")
}

// timelineEvent is the call or return of an operation with a known log position.
type moment struct {
	at      time.Duration
	returns bool
	place   model.Index
	read    bool // a read may share its position with an earlier read
	what    fmt.Stringer
}

// checkRealTimeOrder checks that no operation is ordered before one that had already returned when
// it was called.
func (w *witness) order() error {
	var latest *moment
	for _, m := range w.moments() {
		switch {
		case m.returns:
			if latest == nil || before(latest.place, m.place) {
				latest = &m
			}
		case latest == nil || before(latest.place, m.place) || m.read && latest.place == m.place:
		default:
			return fmt.Errorf("not linearizable: the operation at log position %v:\n%v\nreturned before the start of the one at %v:\n%v",
				latest.place, latest.what, m.place, m.what)
		}
	}
	return nil
}

// timeline returns all calls and returns sorted by time. At equal times calls come first, which
// treats the operations as concurrent.
func (w *witness) moments() (all []moment) {
	for i := range w.history.Attempts {
		a := &w.history.Attempts[i]
		place, ok := w.placeOf(a)
		if !ok {
			continue
		}
		all = append(all, moment{a.Call, false, place, false, a})
		if a.Fate == Answered {
			all = append(all, moment{a.Return, true, place, false, a})
		}
	}
	for i := range w.history.Reads {
		r := &w.history.Reads[i]
		place := model.Index{Entry: r.Index, Offset: math.MaxUint32}
		all = append(all, moment{r.Call, false, place, true, r}, moment{r.Return, true, place, true, r})
		w.summary.Reads++
	}
	slices.SortStableFunc(all, func(a, b moment) int {
		switch c := cmp.Compare(a.at, b.at); {
		case c != 0 || a.returns == b.returns:
			return c
		case a.returns:
			return 1
		}
		return -1
	})
	return all
}

// positionOf returns the log position of an attempt. Without a response, the position is known only
// if the command was sent once and logged once.
func (w *witness) placeOf(a *Attempt) (model.Index, bool) {
	switch a.Fate {
	case Answered:
		return a.Result.At, true
	case Unknown:
		key := contents(a.Command)
		places, k := w.logged[key], w.asked[key]
		if len(places) == 1 && w.at[places[0]] == nil && k.may+k.notDone == 1 {
			return places[0], true
		}
	case NotDone:
	}
	return model.Index{}, false
}

// checkOutcomeEvents compares the outcome events that clients received with those of the model.
func (w *witness) heard() error {
	for _, h := range w.history.Heard {
		w.summary.Heard++
		says, ok := w.told[[2]uint64{h.Session, h.Request}]
		if says = outline("Acquire", says); !ok || !reflect.DeepEqual(h.Result, says) {
			return fmt.Errorf("%s: outcome event differs for request %d of session %d (-client +model):\n%s", h.Client,
				h.Request, h.Session, fields(h.Result, says))
		}
	}
	return nil
}

// wireFields reduces a result to the fields that are compared with an API response.
func outline(kind string, r model.Result) model.Result {
	o := model.Result{At: r.At, Outcome: r.Outcome, Refusal: r.Refusal, Ended: r.Ended, First: r.First, Session: r.Session,
		SessionDeadline: r.SessionDeadline, Grant: r.Grant}
	o.Grant.Parents = nil // responses do not list them
	switch {
	case o.Outcome == "REFUSED":
		o.First = 0 // errors are not marked as replays
	case kind == "Release" && o.Outcome == "DONE":
		o.Grant, o.Ended = model.GrantInfo{ID: r.Grant.ID, Depth: r.Grant.Depth}, ""
	case kind == "Renew" && o.Outcome == "DONE":
		o.Grant, o.Ended = model.GrantInfo{}, ""
	}
	return o
}

func before(a, b model.Index) bool {
	return a.Entry < b.Entry || a.Entry == b.Entry && a.Offset < b.Offset
}

func contents(c model.Command) string { return fmt.Sprintf("%+v", c) }

// String formats the attempt on one line.
func (a *Attempt) String() string {
	switch a.Fate {
	case Answered:
		return fmt.Sprintf("  %s %v..%v %s -> T=%d %s", a.Client, a.Call, a.Return, brief(a.Command), a.Time, brief(a.Result))
	case NotDone:
		return fmt.Sprintf("  %s %v..%v %s -> not done", a.Client, a.Call, a.Return, brief(a.Command))
	case Unknown:
	}
	return fmt.Sprintf("  %s %v..%v %s -> unknown", a.Client, a.Call, a.Return, brief(a.Command))
}

// String formats the read on one line.
func (r *Read) String() string {
	return fmt.Sprintf("  %s %v..%v read -> %d", r.Client, r.Call, r.Return, r.Index)
}

// formatNonZero formats the non-zero fields of a struct.
func brief(value any) string {
	v := reflect.ValueOf(value)
	var parts []string
	for i := range v.NumField() {
		if !v.Field(i).IsZero() {
			parts = append(parts, fmt.Sprintf("%s:%+v", v.Type().Field(i).Name, v.Field(i).Interface()))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// Diff describes the differences between two Effects. It returns "" if they are equal.
func Differ(got, want model.Effects) string {
	if reflect.DeepEqual(got, want) {
		return ""
	}
	var b strings.Builder
	if got.Time != want.Time || got.Backlog != want.Backlog {
		fmt.Fprintf(&b, "- T %d backlog %v\n+ T %d backlog %v\n", got.Time, got.Backlog, want.Time, want.Backlog)
	}
	for i := range max(len(got.Results), len(want.Results)) {
		g, w := nth(got.Results, i), nth(want.Results, i)
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "result %d\n%s", i, fields(g, w))
		}
	}
	for i := range max(len(got.Events), len(want.Events)) {
		g, w := nth(got.Events, i), nth(want.Events, i)
		if !reflect.DeepEqual(g, w) {
			fmt.Fprintf(&b, "event %d\n- %s\n+ %s\n", i, brief(g), brief(w))
			break
		}
	}
	return b.String()
}

func nth[T any](list []T, i int) (none T) {
	if i < len(list) {
		return list[i]
	}
	return none
}

// diffFields lists the fields that differ between two structs of the same type.
func fields(got, want any) string {
	var b strings.Builder
	g, w := reflect.ValueOf(got), reflect.ValueOf(want)
	for i := range g.NumField() {
		if !reflect.DeepEqual(g.Field(i).Interface(), w.Field(i).Interface()) {
			name := g.Type().Field(i).Name
			fmt.Fprintf(&b, "- %s %+v\n+ %s %+v\n", name, g.Field(i).Interface(), name, w.Field(i).Interface())
		}
	}
	return b.String()
}
