package engine

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/proxy"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
)

// network does harm between an actor and the servers, or looks at what was called.
func (p *play) network(s *story.Step) error {
	a := p.actors[s.Args[0]]
	if a == nil {
		return fmt.Errorf("%s is no actor of this story", s.Args[0])
	}
	nodes, err := p.nodeNames(s.Opt("nodes"))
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
	case "fault":
		return p.fault(a, s)
	case "wire":
		return p.wire(a, s)
	case "quiet":
		return p.quiet(a, s)
	}
	return nil
}

func (p *play) fault(a *actor, s *story.Step) error {
	nodes, err := p.nodeNames(s.Opt("node"))
	if err != nil {
		return err
	}
	r := proxy.Rule{Op: s.Args[1], Times: 1, Leader: s.Opt("leader"), Nodes: nodes}
	if len(s.Args) > 2 {
		r.Action = s.Args[2]
	}
	for _, name := range []string{"delay", "late"} {
		if text := s.Opt(name); text != "" {
			r.Action, r.Delay = name, story.Duration(text)
		}
	}
	if r.Reason = s.Opt("answer"); r.Reason != "" {
		r.Action = "answer"
		if !proxy.Known(r.Reason) {
			return fmt.Errorf("no node answers %s", r.Reason)
		}
	}
	if text := s.Opt("times"); text != "" {
		r.Times, _ = strconv.Atoi(text)
	}
	if text := s.Opt("skip"); text != "" {
		r.Skip, _ = strconv.Atoi(text)
	}
	if !slices.Contains([]string{"lose-request", "lose-reply", "twice", "delay", "late", "answer"}, r.Action) {
		return fmt.Errorf("%q is nothing that can be done to a call", r.Action)
	}
	a.link.Add(r)
	return nil
}

// wire looks at the calls that carried an operation, until they are as wanted or the time is over.
func (p *play) wire(a *actor, s *story.Step) error {
	until := time.Now().Add(p.scaled(story.Duration(s.Opt("within"))))
	for {
		err := p.wireNow(a, s)
		if err == nil || !time.Now().Before(until) {
			return err
		}
		if err := p.sleep(10 * time.Millisecond); err != nil {
			return err
		}
	}
}

func (p *play) wireNow(a *actor, s *story.Step) error {
	nodes, err := p.nodeNames(s.Opt("node"))
	if err != nil {
		return err
	}
	calls, done, requests, nonces := 0, 0, map[uint64]bool{}, map[string]bool{}
	var first time.Time
	for _, c := range a.link.Calls() {
		if nodes != nil && !slices.Contains(nodes, c.Node) || s.Opt("since") == "clock" && c.At.Before(p.clock) {
			continue
		}
		carried := false
		for _, o := range c.Ops {
			if o.Kind == s.Args[1] || s.Args[1] == "any" {
				carried = true
				requests[o.Request] = true
				nonces[o.Nonce] = true
			}
		}
		if carried {
			if calls++; calls == 1 {
				first = c.At
			}
			if c.Done {
				done++
			}
		}
	}
	have := map[string]int{"n": calls, "ids": len(requests), "nonces": len(nonces)}
	for name, text := range s.Want[0].Conds {
		if name == "before" {
			if after := first.Sub(p.clock); calls > 0 && after >= story.Duration(text) {
				return fmt.Errorf("the first came %s after the clock, and must come before %s", round(after), text)
			}
			continue
		}
		want, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%s=%s: a number", name, text)
		}
		switch name {
		case "least":
			if calls < want {
				return fmt.Errorf("%d calls, and at least %d are due", calls, want)
			}
		case "done": // an SDK may have asked again before the story looks
			if done < want {
				return fmt.Errorf("%d calls are answered, and at least %d are due", done, want)
			}
		case "most":
			if calls > want {
				return fmt.Errorf("%d calls, and at most %d are due", calls, want)
			}
		default:
			got, known := have[name]
			if !known {
				return fmt.Errorf("%q is no condition: n, least, most, done, ids, nonces", name)
			}
			if got != want {
				return fmt.Errorf("%s is %d, and should be %d", name, got, want)
			}
		}
	}
	return nil
}

// quiet sees that an actor calls nobody for a while.
func (p *play) quiet(a *actor, s *story.Step) error {
	begun := time.Now()
	if err := p.sleep(story.Duration(s.Opt("during"))); err != nil {
		return err
	}
	for _, c := range a.link.Calls() {
		if c.At.After(begun) {
			return fmt.Errorf("it called %s", c.Method)
		}
	}
	return nil
}
