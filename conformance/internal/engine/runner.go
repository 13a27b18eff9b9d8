package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// mark is what the fenced register keeps of a resource (HF-6.4).
type mark struct{ seen, written int64 }

// runnerStep carries out a line that no actor does.
func (p *play) runnerStep(s *story.Step) error {
	switch s.Verb {
	case "await":
		v, err := p.variable(s.Args[0])
		if err != nil {
			return err
		}
		return p.outcome(v, s.Want)
	case "still":
		return p.still(s)
	case "never":
		return p.never(s)
	case "server":
		return p.server(s)
	case "expect":
		return p.expect(s)
	case "note":
		return p.note(s)
	case "wait":
		return p.sleep(story.Duration(s.Args[0]))
	case "clock":
		p.clock = time.Now()
		return nil
	case "write", "look":
		return p.register(s)
	case "call":
		return p.callServer(s)
	case "agree":
		return p.agree(s)
	case "revoke", "end":
		return p.revoke(s)
	case "cut", "freeze", "heal", "fault", "wire", "quiet":
		return p.network(s)
	case "pause", "resume", "kill", "restart", "transfer", "fill", "wipe", "ended":
		return p.harm(s)
	case "swap":
		return p.swap(s)
	}
	return fmt.Errorf("the engine cannot %s", s.Verb)
}

func (p *play) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
}

// still sees that a command goes on waiting.
func (p *play) still(s *story.Step) error {
	v, err := p.variable(s.Args[0])
	if err != nil {
		return err
	}
	select {
	case <-v.pending.Done():
		r, _ := v.pending.Result()
		return fmt.Errorf("it was answered: %s", told(r))
	case <-time.After(story.Duration(s.Opt("during"))):
		return nil
	}
}

// never sees that a handle is not lost.
func (p *play) never(s *story.Step) error {
	v, err := p.variable(s.Args[1])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.ctx, story.Duration(s.Opt("during")))
	defer cancel()
	want := story.Want{Word: s.Args[0]}
	if e := v.find(ctx, func(e *pb.Event) bool { fits, _ := p.fitsEvent(e, want); return fits }); e != nil {
		return fmt.Errorf("it was, after %s (%s)", round(e.at.Sub(p.start)), e.GetLost())
	}
	return nil
}

// server reads from the servers themselves, until what is wanted is there.
func (p *play) server(s *story.Step) error {
	limit := p.scaled(5 * time.Second)
	if text := s.Opt("within"); text != "" {
		limit = p.scaled(story.Duration(text))
	}
	ctx, cancel := context.WithTimeout(p.ctx, limit)
	defer cancel()
	for {
		rows, err := p.serverRows(ctx, s.Args)
		if err == nil {
			err = p.judgeRows(rows, s.Want)
		}
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (p *play) serverRows(ctx context.Context, what []string) ([]*pb.Row, error) {
	err := errors.New("no node answers")
	for _, n := range p.stage.Servers.Nodes {
		if n.Paused() {
			continue
		}
		var rows []*pb.Row
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		switch what[0] {
		case "lock":
			rows, err = lockRows(attempt, n, p.stage.Namespace, what[1])
		case "sessions":
			rows, err = sessionRows(attempt, n, p.stage.Namespace)
		default:
			err = fmt.Errorf("%q cannot be read: lock, sessions", what[0])
		}
		cancel()
		if err == nil {
			return rows, nil
		}
	}
	return nil, err
}

func (p *play) expect(s *story.Step) error {
	var sides [2]string
	for i, text := range []string{s.Args[0], s.Args[2]} {
		values, err := p.resolve("token", text)
		if err != nil {
			return err
		}
		sides[i] = values[0]
	}
	left, err1 := strconv.ParseInt(sides[0], 10, 64)
	right, err2 := strconv.ParseInt(sides[1], 10, 64)
	var ok bool
	switch {
	case s.Args[1] == "=":
		ok = sides[0] == sides[1]
	case s.Args[1] == "!=":
		ok = sides[0] != sides[1]
	case err1 != nil || err2 != nil:
		return fmt.Errorf("%q and %q are no numbers", sides[0], sides[1])
	case s.Args[1] == "<":
		ok = left < right
	case s.Args[1] == ">":
		ok = left > right
	default:
		return fmt.Errorf("%q is no comparison: = != < >", s.Args[1])
	}
	if !ok {
		return fmt.Errorf("%s %s %s does not hold", sides[0], s.Args[1], sides[1])
	}
	return nil
}

func (p *play) note(s *story.Step) error {
	values, err := p.resolve("token", s.Args[1])
	if err != nil {
		return err
	}
	n, err := strconv.ParseInt(values[0], 10, 64)
	p.bind(s.Args[0], &value{number: n, changed: make(chan struct{})})
	return err
}

// register is a write to, or a look at, a resource that checks tokens.
func (p *play) register(s *story.Step) error {
	text, err := p.resolve("token", s.Args[1])
	if err != nil {
		return err
	}
	token, err := strconv.ParseInt(text[0], 10, 64)
	if err != nil {
		return err
	}
	m := p.marks[s.Args[0]]
	accepted := token >= m.seen
	if s.Verb == "look" {
		accepted = token >= m.written
	}
	if accepted {
		m.seen = max(m.seen, token)
		if s.Verb == "write" {
			m.written = token
		}
		p.marks[s.Args[0]] = m
	}
	if accepted != (s.Want[0].Word == "accepted") {
		return fmt.Errorf("token %d meets %+v", token, m)
	}
	return nil
}

func (p *play) swap(s *story.Step) error {
	one, other := p.stage.Servers.Node(s.Args[0]), p.stage.Servers.Node(s.Args[1])
	if one == nil || other == nil {
		return fmt.Errorf("%s and %s are not both nodes", s.Args[0], s.Args[1])
	}
	one.Swap(other)
	return nil
}

// harm stops, kills and starts processes.
func (p *play) harm(s *story.Step) error {
	what := s.Args[0]
	if a := p.actors[what]; a != nil {
		return p.harmActor(a, s)
	}
	if s.Verb == "transfer" {
		return p.stage.Servers.Transfer(p.ctx)
	}
	nodes, err := p.nodes(what)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		switch s.Verb {
		case "pause":
			err = n.Pause()
		case "resume":
			err = n.Resume()
		case "kill":
			n.Kill()
		case "restart":
			err = n.Restart()
		case "fill":
			err = n.Fill()
		case "wipe":
			err = n.Wipe()
		case "ended":
			err = n.WaitEnd(p.within(s.Opts))
		}
		if err != nil {
			return err
		}
	}
	if s.Verb == "restart" || s.Verb == "resume" {
		return nil
	}
	if text := s.Opt("for"); text != "" {
		if err := p.sleep(story.Duration(text)); err != nil {
			return err
		}
		for _, n := range nodes {
			if err := n.Resume(); err != nil {
				return err
			}
		}
	}
	return nil
}

// nodes finds the servers that a step means.
func (p *play) nodes(what string) ([]*servers.Node, error) {
	all := p.stage.Servers.Nodes
	switch what {
	case "nodes":
		var down []*servers.Node
		for _, n := range all {
			if n.Paused() || n.Ended() {
				down = append(down, n)
			}
		}
		return down, nil
	case "leader", "followers":
		leader, err := p.stage.Servers.Leader(p.ctx)
		if err != nil {
			return nil, err
		}
		if what == "leader" {
			return []*servers.Node{leader}, nil
		}
		return slices.DeleteFunc(slices.Clone(all), func(n *servers.Node) bool { return n == leader }), nil
	}
	if n := p.stage.Servers.Node(what); n != nil {
		return []*servers.Node{n}, nil
	}
	return nil, fmt.Errorf("%q is neither an actor nor a node", what)
}

// nodeNames reads an option that says n1,n2 or leader or followers; nil if it is not given.
func (p *play) nodeNames(option string) (names []string, _ error) {
	for _, name := range strings.FieldsFunc(option, func(r rune) bool { return r == ',' }) {
		if name != "leader" && name != "followers" {
			names = append(names, name)
			continue
		}
		nodes, err := p.nodes(name)
		if err != nil {
			return nil, err
		}
		for _, n := range nodes {
			names = append(names, n.Name)
		}
	}
	return names, nil
}

func (p *play) harmActor(a *actor, s *story.Step) error {
	switch s.Verb {
	case "pause":
		a.paused = true
		if err := a.t.Pause(); err != nil {
			return err
		}
		text := s.Opt("for")
		if text == "" {
			return nil
		}
		if err := p.sleep(story.Duration(text)); err != nil {
			return err
		}
		a.paused = false
		return a.t.Resume()
	case "resume":
		a.paused = false
		return a.t.Resume()
	case "kill":
		a.dead = true
		a.t.Kill()
		return nil
	}
	return fmt.Errorf("%s cannot be done to an actor", s.Verb)
}
