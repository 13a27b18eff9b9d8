package engine

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/operation"
	"github.com/holdfast-dev/holdfast/conformance/internal/proxy"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
)

// networkStep executes a step that injects a fault into an actor's proxies or inspects their trace.
func (ex *execution) networkStep(s *scenario.Step) error {
	a := ex.actors[s.Args[0]]
	if a == nil {
		return fmt.Errorf("unknown actor %s", s.Args[0])
	}
	nodes, err := ex.nodeNames(s.Opt("nodes"))
	if err != nil {
		return err
	}
	switch s.Verb {
	case "cut":
		a.link.Cut(nodes)
	case "freeze":
		if s.Opt("streams") != "" {
			a.link.FreezeStreams(nodes)
			return nil
		}
		a.link.Freeze(nodes)
		a.frozen = true
	case "heal":
		a.link.Heal()
	case "resolve":
		if nodes == nil && s.Opt("none") == "" {
			nodes = slices.Collect(maps.Keys(ex.env.Servers.URLs()))
		}
		return a.link.Resolve(nodes)
	case "clear-faults":
		if rules := a.link.Unapplied(); len(rules) > 0 {
			return fmt.Errorf("no call triggered the fault %s %s", rules[0].Op, rules[0].Action)
		}
		a.link.Clear()
	case "fault":
		return ex.addFault(a, s)
	case "wire":
		return ex.awaitTrace(a, s)
	}
	return nil
}

func (ex *execution) addFault(a *actor, s *scenario.Step) error {
	nodes, err := ex.nodeNames(s.Opt("node"))
	if err != nil {
		return err
	}
	r := proxy.Rule{Op: s.Args[1], Times: 1, Leader: s.Opt("leader"), Nodes: nodes,
		RetryAfter: scenario.Duration(s.Opt("retry-after"))}
	if len(s.Args) > 2 {
		r.Action = s.Args[2]
	}
	if text := s.Opt("delay-response"); text != "" {
		r.Action, r.Delay = "delay-response", scenario.Duration(text)
	}
	r.Reason = s.Opt("error")
	if r.Reason != "" {
		r.Action = "error"
		if code, _ := operation.Status(r.Reason); code == 0 {
			return fmt.Errorf("error reason %s cannot be injected", r.Reason)
		}
	}
	if text := s.Opt("times"); text != "" {
		r.Times, _ = strconv.Atoi(text)
	}
	if text := s.Opt("skip"); text != "" {
		r.Skip, _ = strconv.Atoi(text)
	}
	if !slices.Contains([]string{"drop-request", "drop-response", "duplicate", "delay-response", "error"}, r.Action) {
		return fmt.Errorf("unknown fault %q", r.Action)
	}
	a.link.Add(r)
	return nil
}

// awaitTrace executes a wire step. It polls the trace until the conditions hold or the within
// option, which defaults to 0, has elapsed.
func (ex *execution) awaitTrace(a *actor, s *scenario.Step) error {
	deadline := time.Now().Add(ex.scaled(scenario.Duration(s.Opt("within"))))
	for {
		err := ex.checkTrace(a, s)
		if err == nil || !time.Now().Before(deadline) {
			return err
		}
		if err := ex.sleep(10 * time.Millisecond); err != nil {
			return err
		}
	}
}

func (ex *execution) checkTrace(a *actor, s *scenario.Step) error {
	nodes, err := ex.nodeNames(s.Opt("node"))
	if err != nil {
		return err
	}
	calls, done, refused, requests, nonces := 0, 0, 0, map[uint64]bool{}, map[string]bool{}
	for _, c := range a.link.Calls() {
		if nodes != nil && !slices.Contains(nodes, c.Node) || s.Opt("since") == "timer" && c.At.Before(ex.timerStart) {
			continue
		}
		matched := false
		for _, o := range c.Ops {
			if o.Kind == s.Args[1] || s.Args[1] == "any" {
				matched = true
				requests[o.Request] = true
				nonces[o.Nonce] = true
			}
		}
		if matched {
			calls++
			if c.Done {
				done++
			}
			if c.Refused {
				refused++
			}
		}
	}
	actual := map[string]int{"n": calls, "refused": refused, "ids": len(requests), "nonces": len(nonces), "connections": a.link.Connections(nodes)}
	for name, text := range s.Want[0].Conds {
		want, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%s=%s: must be an integer", name, text)
		}
		switch name {
		case "min":
			if calls < want {
				return fmt.Errorf("got %d calls, want at least %d", calls, want)
			}
		case "min-ids":
			if len(requests) < want {
				return fmt.Errorf("got %d request IDs, want at least %d", len(requests), want)
			}
		case "done": // a lower bound, because the SDK may already have resent the request
			if done < want {
				return fmt.Errorf("got %d completed calls, want at least %d", done, want)
			}
		case "max":
			if calls > want {
				return fmt.Errorf("got %d calls, want at most %d", calls, want)
			}
		default:
			got, known := actual[name]
			if !known {
				return fmt.Errorf("unknown condition %q: must be one of n, min, max, done, refused, ids, min-ids, nonces, connections", name)
			}
			if got != want {
				return fmt.Errorf("%s = %d, want %d", name, got, want)
			}
		}
	}
	return nil
}
