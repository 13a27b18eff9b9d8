package transcript

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// actorStep calls the SDK. An actor's first step opens its client if necessary.
func (ex *execution) actorStep(s *scenario.Step) error {
	if s.Verb == "open" {
		if ex.opened[s.Actor] {
			return fmt.Errorf("the client of %s is already open", s.Actor)
		}
		return ex.open(s)
	}
	if !ex.opened[s.Actor] {
		if err := ex.open(&scenario.Step{Actor: s.Actor, Verb: "open"}); err != nil {
			return err
		}
	}
	var target *sdkCall
	if len(s.Args) > 0 && s.Verb != "under" && scenario.Variables.MatchString(s.Args[0]) {
		var err error
		if target, err = ex.targetOf(s); err != nil {
			return err
		}
	}
	steps := slices.Repeat([]*scenario.Step{s}, max(1, s.Int("times")))
	switch s.Verb {
	case "sees":
		return ex.sees(target, s)
	case "collect":
		return ex.perform(&pb.Step{Step: &pb.Step_Collect{Collect: &pb.Collect{Handle: target.handle}}})
	case "flood":
		var err error
		if steps, err = command.Flood(s); err != nil {
			return err
		}
	}
	calls := make([]*sdkCall, len(steps))
	for i, step := range steps {
		c, err := ex.commandOf(step, target)
		if err != nil {
			return err
		}
		if calls[i], err = ex.start(step, c); err != nil {
			return err
		}
	}
	for _, c := range calls {
		if err := ex.conclude(c, target, s); err != nil {
			return err
		}
	}
	return nil
}

// targetOf returns the variable in the first argument of a step, if it suits the step.
func (ex *execution) targetOf(s *scenario.Step) (*sdkCall, error) {
	c, err := ex.callOf(s.Args[0])
	switch {
	case err != nil:
		return nil, err
	case c.step.Actor != s.Actor && s.Verb != "revoke-grant":
		return nil, fmt.Errorf("%s belongs to %s", s.Args[0], c.step.Actor)
	case s.Verb == "proceed" && c.handle != "":
		return nil, fmt.Errorf("%s runs no function", s.Args[0])
	case c.state == nil && !slices.Contains([]string{"cancel", "proceed", "proclaim", "sees"}, s.Verb):
		return nil, fmt.Errorf("%s has no handle", s.Args[0])
	}
	return c, nil
}

// commandOf translates a step. target is the variable in its first argument, if any.
func (ex *execution) commandOf(s *scenario.Step, target *sdkCall) (*pb.Command, error) {
	switch s.Verb {
	case "acquire", "try", "campaign":
		return command.Acquire(s, s.Actor, "h"+strconv.Itoa(len(ex.commands)+1), func(name string) (string, error) {
			c, err := ex.callOf(name)
			if err != nil {
				return "", err
			}
			return c.handle, nil
		})
	case "release", "resign", "renew", "convert", "drop":
		return command.OnHandle(s, target.handle, target.line), nil
	case "check":
		return &pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: target.handle}}}, nil
	case "cancel":
		return &pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{Command: target.id}}}, nil
	case "proceed":
		return &pb.Command{Action: &pb.Command_Proceed{Proceed: &pb.Proceed{Command: target.id, Fail: s.Opt("fail") != ""}}}, nil
	case "proclaim":
		p := &pb.Proclaim{Handle: target.handle, Value: s.Args[1]}
		if target.handle == "" {
			p.Command = target.id
		}
		return &pb.Command{Action: &pb.Command_Proclaim{Proclaim: p}}, nil
	case "revoke-grant":
		revoke := &pb.Revoke{Client: s.Actor, SessionId: target.state.GetSessionId(), GrantId: target.state.GetGrantId()}
		return &pb.Command{Action: &pb.Command_Revoke{Revoke: revoke}}, nil
	case "close":
		return command.Close(s, s.Actor), nil
	case "read":
		l, err := command.Look(s, s.Actor)
		return &pb.Command{Action: &pb.Command_Look{Look: l}}, err
	case "watch", "observe":
		cursor, err := ex.expand("cursor", s.Opt("cursor"))
		return command.Watch(s, s.Actor, cursor), err
	case "run":
		return command.Run(s, s.Actor), nil
	default: // lead and under
		name, err := ex.expand("", s.Args[0])
		if err != nil {
			return nil, err
		}
		return command.Work(s, s.Actor, name)
	}
}

// conclude checks a command against the outcome of its step.
func (ex *execution) conclude(c, target *sdkCall, s *scenario.Step) error {
	if c.result.GetReason() == "UNSUPPORTED" {
		return ErrUnsupported
	}
	wants := s.Want
	if len(wants) == 0 {
		wants = []scenario.Want{{Outcome: "ok"}}
	}
	switch w := wants[0]; {
	case s.Verb == "check":
		target.state, target.lossExpected = c.state, target.lossExpected || w.Outcome == "lost"
		return match.Handle(c.state, w, ex.resolve)
	case w.Outcome == "pending", w.Outcome == "stream":
		ex.bind(w.Bind, variable{call: c})
		if c.result != nil {
			return fmt.Errorf("got %s, want the call to be pending", match.ResultText(c.result))
		}
		return nil
	case w.Outcome == "stepped":
		ex.bind(w.Bind, variable{call: c})
		return ex.sees(c, s)
	}
	err := ex.awaitResult(c, wants)
	if target != nil && c.state != nil {
		target.state = c.state
	}
	return err
}

func (ex *execution) awaitResult(c *sdkCall, wants []scenario.Want) error {
	if err := ex.await("result", wants[0].Conds, func() (time.Duration, bool) { return c.finishedAt, c.result != nil }); err != nil {
		return err
	}
	if c.result.GetReason() == "UNSUPPORTED" {
		return ErrUnsupported
	}
	ex.bind(wants[0].Bind, variable{call: c})
	return match.Result(c.result, wants, ex.resolve)
}

// sees waits for a notification of a handle, or for an item of a stream. Items are ordered, so it skips the earlier ones.
func (ex *execution) sees(c *sdkCall, s *scenario.Step) error {
	w := s.Want[0]
	var found *event
	var failure error
	for range max(1, w.Count) {
		err := ex.await("matching event", w.Conds, func() (time.Duration, bool) {
			found, failure = ex.findEvent(c, w)
			if found == nil {
				return 0, failure != nil
			}
			return found.at, true
		})
		if err := errors.Join(failure, err); err != nil {
			return err
		}
		for _, e := range c.events[:slices.Index(c.events, found)+1] {
			e.used = e.used || e == found || found.GetRow() != nil
		}
	}
	if w.Outcome == "lost" || w.Outcome == "ended" {
		c.lossExpected = true
		if want := w.Conds["reason"]; want != "" && want != found.GetLost() {
			return fmt.Errorf("loss reason = %q, want %q", found.GetLost(), want)
		}
	}
	var rows []*pb.Row
	for _, e := range c.events {
		if e.used && e.GetRow() != nil {
			rows = append(rows, e.GetRow())
		}
	}
	return match.Rows(rows, s.Want[1:], ex.resolve)
}

// findEvent returns the first unused event of a command that satisfies w, or nil.
func (ex *execution) findEvent(c *sdkCall, w scenario.Want) (*event, error) {
	for _, e := range c.events {
		matched, err := match.Event(e.Event, w, ex.resolve)
		if err != nil {
			return nil, err
		}
		if matched && !e.used {
			return e, nil
		}
	}
	return nil, nil
}

const (
	tokenFile    = "token"
	callbackFile = "callback"
)

func (ex *execution) open(s *scenario.Step) error {
	o := command.Open(s, s.Actor, ex.flavor)
	o.Namespace, o.Metadata = "transcript", s.Actor
	if s.Opt("https") != "" || s.Opt("auth") != "" {
		ex.cluster.Scheme = "https"
	}
	nodes := s.List("nodes")
	if len(nodes) == 0 {
		nodes = []string{"n1"}
	}
	for _, name := range nodes {
		o.Endpoints = append(o.Endpoints, ex.cluster.URL(name))
	}
	switch kind := s.Opt("auth"); kind {
	case "":
	case "value":
		token, err := os.ReadFile(filepath.Join(ex.dir, tokenFile))
		if err != nil {
			return fmt.Errorf("a token step must come first: %w", err)
		}
		o.AuthToken = string(token)
	case "file":
		o.AuthTokenFile = filepath.Join(ex.dir, tokenFile)
	case "callback":
		o.AuthCallbackFile = filepath.Join(ex.dir, callbackFile)
	default:
		return fmt.Errorf("auth=%s: must be one of value, file, callback", kind)
	}
	c, err := ex.start(s, &pb.Command{Action: &pb.Command_Open{Open: o}})
	if err != nil {
		return err
	}
	ex.opened[s.Actor] = c.result.GetReason() == ""
	return ex.conclude(c, nil, s)
}

// wallClockOrigin is the time of a scripted driver's wall clock at the start of a transcript.
var wallClockOrigin = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// writeToken executes a token step.
func (ex *execution) writeToken(s *scenario.Step) error {
	token, callback := filepath.Join(ex.dir, tokenFile), filepath.Join(ex.dir, callbackFile)
	if s.Args[0] == "missing" {
		return errors.Join(os.Remove(token), os.Remove(callback))
	}
	var expiry int64
	if ttl := scenario.Duration(s.Opt("ttl")); ttl > 0 {
		expiry = wallClockOrigin.Add(ex.cluster.Now() + ttl).UnixMilli()
	}
	return errors.Join(os.WriteFile(token, []byte(s.Args[0]), 0o600), os.WriteFile(callback, fmt.Appendf(nil, "%s %d", s.Args[0], expiry), 0o600))
}
