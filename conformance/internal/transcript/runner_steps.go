package transcript

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/scripted"
)

func (ex *execution) step(s *scenario.Step) error {
	switch s.Verb {
	case "await":
		return ex.awaitStep(s)
	case "blocked":
		c, err := ex.callOf(s.Args[0])
		if err != nil {
			return err
		}
		return ex.never(s, func() bool { return c.result != nil })
	case "never":
		return ex.neverStep(s)
	case "advance":
		d, err := time.ParseDuration(s.Args[0])
		if err != nil || d <= 0 {
			return fmt.Errorf("%q is not a positive duration", s.Args[0])
		}
		_, err = ex.advance(ex.cluster.Now()+d, func() bool { return false })
		return err
	case "start-timer":
		ex.timerStart, ex.timerIndex = ex.cluster.Now(), len(ex.cluster.Messages)
		return nil
	case "assert":
		left, err1 := ex.expand("token", s.Args[0])
		right, err2 := ex.expand("token", s.Args[2])
		return cmp.Or(err1, err2, scripted.Compare(left, s.Args[1], right))
	case "token":
		return ex.writeToken(s)
	case "expect", "count", "on":
		return ex.filterStep(s)
	case "clear":
		return ex.cluster.ClearRules(cmp.Or(s.Args...))
	case "respond", "send":
		return ex.reply(s)
	case "cut":
		return ex.cluster.Cut(s.List("nodes"))
	case "freeze":
		return ex.cluster.Freeze(s.List("nodes"), s.Opt("streams") != "")
	case "heal":
		return ex.cluster.Heal(s.List("nodes"))
	case "elect":
		return ex.cluster.Elect(s.Args[0])
	case "node":
		return ex.cluster.SetIdentity(s.Args[0], s.Opt("cluster-id"), uint32(s.Int("epoch")))
	}
	return ex.actorStep(s)
}

func (ex *execution) awaitStep(s *scenario.Step) error {
	if s.Want[0].Outcome == "cancelled" {
		m, err := ex.messageOf(s.Args[0])
		if err != nil {
			return err
		}
		return ex.await("cancellation", s.Want[0].Conds, func() (time.Duration, bool) { return m.CancelledAt, m.Cancelled() })
	}
	c, err := ex.callOf(s.Args[0])
	if err != nil {
		return err
	}
	return ex.awaitResult(c, s.Want)
}

func (ex *execution) neverStep(s *scenario.Step) error {
	c, err := ex.callOf(s.Args[1])
	if err != nil {
		return err
	}
	if kinds := []string{"lost", "at-risk", "ended", "release-requested", "event", "leader", "started", "stopped"}; !slices.Contains(kinds, s.Args[0]) {
		return fmt.Errorf("unknown event %q: must be one of %v", s.Args[0], kinds)
	}
	return ex.never(s, func() bool {
		e, _ := ex.findEvent(c, scenario.Want{Outcome: s.Args[0]}) // only conditions can fail
		return e != nil
	})
}

// filterStep executes a step whose arguments select messages.
func (ex *execution) filterStep(s *scenario.Step) error {
	filter, err := scripted.ParseFilter(s.Args, ex.expand)
	if err != nil {
		return err
	}
	switch s.Verb {
	case "expect":
		return ex.expect(filter, s.Want[0])
	case "count":
		return ex.count(filter, s.Want[0])
	}
	r, err := ex.response(s)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("line %d: %s", s.Line, s.Text)
	return ex.cluster.AddRule(&scripted.Rule{Text: text, Filter: filter, Response: r, Skip: s.Int("skip"), Times: s.Int("times")})
}

// expect waits for a message since start-timer that no other expect step has taken.
func (ex *execution) expect(filter scripted.Filter, w scenario.Want) error {
	for name := range w.Conds {
		if !match.IsTimeBound(name) {
			return fmt.Errorf("%s is not a time bound; conditions on the message go before the arrow", name)
		}
	}
	return ex.await("matching message", w.Conds, func() (time.Duration, bool) {
		for _, m := range ex.cluster.Messages[ex.timerIndex:] {
			if !ex.expected[m] && filter.Matches(m) {
				ex.expected[m] = true
				ex.bind(w.Bind, variable{message: m})
				return m.At, true
			}
		}
		return 0, false
	})
}

// count checks the messages since start-timer.
func (ex *execution) count(filter scripted.Filter, w scenario.Want) error {
	selected := slices.DeleteFunc(slices.Clone(ex.cluster.Messages[ex.timerIndex:]), func(m *scripted.Message) bool { return !filter.Matches(m) })
	distinct := func(field string) int {
		values := map[string]bool{}
		for _, m := range selected {
			if value, err := m.Field(field); err == nil {
				values[value] = true
			}
		}
		return len(values)
	}
	checks := map[string]struct {
		got      int
		operator string
	}{"n": {len(selected), "="}, "min": {len(selected), ">="}, "max": {len(selected), "<="},
		"ids": {distinct("request_id"), "="}, "nonces": {distinct("nonce"), "="}}
	if len(w.Conds) == 0 {
		return fmt.Errorf("missing condition: must be one of %v", slices.Sorted(maps.Keys(checks)))
	}
	for name, want := range w.Conds {
		check, known := checks[name]
		if !known {
			return fmt.Errorf("unknown condition %q: must be one of %v", name, slices.Sorted(maps.Keys(checks)))
		}
		if match.Compare(strconv.Itoa(check.got), check.operator, want) != nil {
			return fmt.Errorf("got %d, want %s=%s", check.got, name, want)
		}
	}
	return nil
}

// response translates what follows the arrow of an on, respond or send step.
func (ex *execution) response(s *scenario.Step) (scripted.Response, error) {
	w := s.Want[0]
	r := scripted.Response{Name: w.Outcome, Fields: map[string]string{}, Delay: scenario.Duration(s.Opt("delay"))}
	for name, text := range w.Conds {
		switch name {
		case "per-op":
			r.PerOp = true
		case "applied":
			r.Applied = true
		default:
			var err error
			if r.Fields[name], err = ex.expand(name, text); err != nil {
				return r, err
			}
		}
	}
	return r, nil
}

// reply executes a respond or send step.
func (ex *execution) reply(s *scenario.Step) error {
	r, err := ex.response(s)
	if err != nil {
		return err
	}
	missed := s.Opt("missed") != ""
	if r.Name == "lost" || r.Name == "release-requested" || r.Name == "ended" {
		text, err := ex.expand("grant_id", s.Args[0])
		if err != nil {
			return err
		}
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return err
		}
		return ex.cluster.SendAboutGrant(id, r, missed)
	}
	m, err := ex.messageOf(s.Args[0])
	switch {
	case err != nil:
		return err
	case s.Verb == "respond":
		return ex.cluster.Respond(m, r)
	case r.Name == "item":
		return ex.cluster.SendItem(m, r.Fields)
	}
	return ex.cluster.SendOutcome(m, r, missed)
}
