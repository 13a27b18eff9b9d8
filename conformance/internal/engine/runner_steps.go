package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// fencedResource holds the highest tokens that a simulated resource has accepted, for any access
// and for writes (HF-6.4).
type fencedResource struct{ seen, written int64 }

// runnerStep executes a step that has no actor.
func (ex *execution) runnerStep(s *scenario.Step) error {
	switch s.Verb {
	case "await":
		v, err := ex.variable(s.Args[0])
		if err != nil {
			return err
		}
		return ex.awaitResult(v, s.Want)
	case "blocked":
		return ex.expectBlocked(s)
	case "never":
		return ex.expectNoEvent(s)
	case "server":
		return ex.awaitServerState(s)
	case "expect":
		return ex.expect(s)
	case "set":
		return ex.setVariable(s)
	case "wait":
		return ex.sleep(scenario.Duration(s.Args[0]))
	case "start-timer":
		ex.timerStart = time.Now()
		return nil
	case "store", "load":
		return ex.accessResource(s)
	case "call":
		return ex.callServer(s)
	case "converge":
		return ex.awaitConvergence(s)
	case "revoke", "end":
		return ex.revoke(s)
	case "request-release":
		return ex.requestRelease(s)
	case "cut", "freeze", "heal", "resolve", "fault", "clear-faults", "wire":
		return ex.networkStep(s)
	case "pause", "resume", "kill", "restart", "transfer", "fill-disk", "wipe", "copy-disk", "revert", "await-exit", "recover":
		return ex.disrupt(s)
	case "token", "revoke-tokens", "cert", "trust", "allow", "quota", "lock-policy", "audit":
		return ex.securityStep(s)
	case "move":
		return ex.move(s)
	case "swap":
		return ex.swap(s)
	}
	return fmt.Errorf("verb %s is not implemented", s.Verb)
}

func (ex *execution) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ex.ctx.Done():
		return context.Cause(ex.ctx)
	}
}

// expectBlocked checks that a command does not complete for the given duration.
func (ex *execution) expectBlocked(s *scenario.Step) error {
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	select {
	case <-v.pending.Done():
		r, _ := v.pending.Result()
		return fmt.Errorf("command completed unexpectedly: %s", match.ResultText(r))
	case <-time.After(scenario.Duration(s.Opt("during"))):
		return nil
	}
}

// expectNoEvent checks that a handle has no event of the given kind for the given duration.
func (ex *execution) expectNoEvent(s *scenario.Step) error {
	v, err := ex.variable(s.Args[1])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ex.ctx, scenario.Duration(s.Opt("during")))
	defer cancel()
	want := scenario.Want{Outcome: s.Args[0]}
	if e := v.awaitEvent(ctx, func(e *pb.Event) bool { matched, _ := match.Event(e, want, ex.resolve); return matched }); e != nil {
		return fmt.Errorf("unexpected event %s into the case (loss reason: %q)", round(e.at.Sub(ex.start)), e.GetLost())
	}
	return nil
}

// awaitServerState polls the cluster directly until the expected rows appear.
func (ex *execution) awaitServerState(s *scenario.Step) error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.timeout(s.Opts))
	defer cancel()
	for {
		rows, err := ex.serverRows(ctx, s.Args)
		if err == nil {
			err = match.Rows(rows, s.Want, ex.resolve)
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

func (ex *execution) serverRows(ctx context.Context, args []string) ([]*pb.Row, error) {
	err := errors.New("no node is available")
	for _, n := range ex.env.Servers.AllNodes() {
		if n.Paused() {
			continue
		}
		var rows []*pb.Row
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		switch args[0] {
		case "lock":
			rows, err = lockRows(attempt, n, ex.env.Namespace, args[1])
		case "sessions":
			rows, err = sessionRows(attempt, n, ex.env.Namespace)
		default:
			err = fmt.Errorf("unknown read type %q: must be lock or sessions", args[0])
		}
		cancel()
		if err == nil {
			return rows, nil
		}
	}
	return nil, err
}

func (ex *execution) expect(s *scenario.Step) error {
	var sides [2]string
	for i, text := range []string{s.Args[0], s.Args[2]} {
		values, err := ex.resolve("token", text)
		if err != nil {
			return err
		}
		sides[i] = values[0]
	}
	return match.Compare(sides[0], s.Args[1], sides[1])
}

func (ex *execution) setVariable(s *scenario.Step) error {
	values, err := ex.resolve("token", s.Args[1])
	if err != nil {
		return err
	}
	n, err := strconv.ParseInt(values[0], 10, 64)
	ex.bind(s.Args[0], &value{number: n, changed: make(chan struct{})})
	return err
}

// accessResource executes a load or store step on a simulated resource that checks fencing tokens.
func (ex *execution) accessResource(s *scenario.Step) error {
	text, err := ex.resolve("token", s.Args[1])
	if err != nil {
		return err
	}
	token, err := strconv.ParseInt(text[0], 10, 64)
	if err != nil {
		return err
	}
	m := ex.resources[s.Args[0]]
	accepted := token >= m.seen
	if s.Verb == "load" {
		accepted = token >= m.written
	}
	if accepted {
		m.seen = max(m.seen, token)
		if s.Verb == "store" {
			m.written = token
		}
		ex.resources[s.Args[0]] = m
	}
	if accepted != (s.Want[0].Outcome == "accepted") {
		return fmt.Errorf("token %d was not %s by resource %+v", token, s.Want[0].Outcome, m)
	}
	return nil
}

func (ex *execution) swap(s *scenario.Step) error {
	one, other := ex.env.Servers.Node(s.Args[0]), ex.env.Servers.Node(s.Args[1])
	if one == nil || other == nil {
		return fmt.Errorf("%s and %s must both be nodes", s.Args[0], s.Args[1])
	}
	one.Swap(other)
	return nil
}

// disrupt executes a step that acts on a server or driver process.
func (ex *execution) disrupt(s *scenario.Step) error {
	target := s.Args[0]
	if a := ex.actors[target]; a != nil {
		return ex.disruptActor(a, s)
	}
	if s.Verb == "transfer" {
		return ex.env.Servers.Transfer(ex.ctx)
	}
	nodes, err := ex.selectNodes(target)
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
		case "fill-disk":
			err = n.FillDisk()
		case "recover":
			err = ex.env.Servers.Recover(ex.ctx, n, scenario.Duration(cmp.Or(s.Opt("grace"), "0s")))
		case "wipe":
			err = n.Wipe()
		case "copy-disk":
			err = n.CopyDisk()
		case "revert":
			err = n.Revert()
		case "await-exit":
			err = n.WaitExit(ex.timeout(s.Opts))
		}
		if err != nil {
			return err
		}
	}
	if s.Verb == "restart" || s.Verb == "resume" {
		return nil
	}
	if text := s.Opt("for"); text != "" {
		if err := ex.sleep(scenario.Duration(text)); err != nil {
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

// selectNodes resolves a node name, "leader", "followers" or "nodes" (all paused or exited nodes).
func (ex *execution) selectNodes(target string) ([]*servers.Node, error) {
	all := ex.env.Servers.Nodes
	switch target {
	case "nodes":
		var down []*servers.Node
		for _, n := range all {
			if n.Paused() || n.Exited() {
				down = append(down, n)
			}
		}
		return down, nil
	case "leader", "followers":
		leader, err := ex.env.Servers.Leader(ex.ctx)
		if err != nil {
			return nil, err
		}
		if target == "leader" {
			return []*servers.Node{leader}, nil
		}
		return slices.DeleteFunc(slices.Clone(all), func(n *servers.Node) bool { return n == leader }), nil
	}
	if n := ex.env.Servers.Node(target); n != nil {
		return []*servers.Node{n}, nil
	}
	return nil, fmt.Errorf("%q is neither an actor nor a node", target)
}

// nodeNames expands a comma-separated list of node names, "leader" and "followers". It returns nil
// for an empty list.
func (ex *execution) nodeNames(option string) (names []string, _ error) {
	for _, name := range scenario.List(option) {
		if name != "leader" && name != "followers" {
			names = append(names, name)
			continue
		}
		nodes, err := ex.selectNodes(name)
		if err != nil {
			return nil, err
		}
		for _, n := range nodes {
			names = append(names, n.Name)
		}
	}
	return names, nil
}

func (ex *execution) disruptActor(a *actor, s *scenario.Step) error {
	switch s.Verb {
	case "pause":
		a.paused = true
		if err := a.driver.Pause(); err != nil {
			return err
		}
		text := s.Opt("for")
		if text == "" {
			return nil
		}
		if err := ex.sleep(scenario.Duration(text)); err != nil {
			return err
		}
		a.paused = false
		return a.driver.Resume()
	case "resume":
		a.paused = false
		return a.driver.Resume()
	case "kill":
		a.killed = true
		a.driver.Kill()
		return nil
	}
	return fmt.Errorf("%s does not apply to actors", s.Verb)
}

// awaitConvergence waits until all nodes are at the same index, and fails if nodes at the same
// index have different state hashes (HF-10.5).
func (ex *execution) awaitConvergence(s *scenario.Step) error {
	deadline := time.Now().Add(ex.timeout(s.Opts))
	for time.Now().Before(deadline) {
		hashes := map[uint64][]string{}
		for _, n := range ex.env.Servers.Nodes {
			status, err := n.Status(ex.ctx)
			if err != nil {
				continue
			}
			index := status.GetStamp().GetIndex()
			hashes[index] = append(hashes[index], status.GetStateHash())
		}
		for index, all := range hashes {
			if all[0] == "" || len(slices.Compact(slices.Sorted(slices.Values(all)))) > 1 {
				return fmt.Errorf("state hashes at index %d are missing or differ: %v", index, all)
			}
			if len(all) == len(ex.env.Servers.Nodes) {
				return nil
			}
		}
		if err := ex.sleep(20 * time.Millisecond); err != nil {
			return err
		}
	}
	return errors.New("nodes did not reach the same log index in time")
}
