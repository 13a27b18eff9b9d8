package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// step executes one step. An actor's first step opens its client if necessary.
func (ex *execution) step(s *scenario.Step) error {
	ex.logf("%s", s.Text)
	if s.Actor == "" {
		return ex.runnerStep(s)
	}
	a := ex.actors[s.Actor]
	if s.Verb == "open" {
		return ex.open(a, s)
	}
	if err := ex.ensureOpen(a); err != nil {
		return err
	}
	switch s.Verb {
	case "warm-up":
		return ex.warmUp(a)
	case "close":
		return ex.closeClient(a, s)
	case "acquire", "try", "campaign":
		return ex.acquire(a, s)
	case "hit":
		return ex.hit(a, s)
	case "flood":
		return ex.flood(a, s)
	case "release", "resign", "renew", "convert", "drop":
		return ex.handleStep(a, s)
	case "revoke-grant":
		return ex.revokeGrant(a, s)
	case "check":
		return ex.check(s)
	case "cancel":
		v, err := ex.variable(s.Args[0])
		if err != nil {
			return err
		}
		_, err = ex.call(a, &pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{Command: v.pending.ID}}})
		return err
	case "read":
		return ex.read(a, s)
	case "watch", "observe":
		return ex.watch(a, s)
	case "run":
		return ex.startRunHelper(a, s)
	case "proceed":
		v, err := ex.variable(s.Args[0])
		if err != nil {
			return err
		}
		proceed := &pb.Proceed{Command: v.pending.ID, Fail: s.Opt("fail") != ""}
		_, err = ex.call(a, &pb.Command{Action: &pb.Command_Proceed{Proceed: proceed}})
		return err
	case "group", "lead", "under":
		return ex.startWork(a, s)
	case "proclaim":
		return ex.proclaim(a, s)
	case "fence":
		return ex.fence(a, s)
	case "extra":
		return ex.extra(a, s)
	case "sees":
		return ex.expectEvent(s)
	}
	return fmt.Errorf("verb %s is not implemented", s.Verb)
}

// call sends a command and waits for its result, up to the scaled default timeout.
func (ex *execution) call(a *actor, c *pb.Command) (*pb.Result, error) {
	ctx, cancel := context.WithTimeoutCause(ex.ctx, ex.scaled(defaultTimeout), fmt.Errorf("no result within %s", ex.scaled(defaultTimeout)))
	defer cancel()
	r, err := a.driver.Call(ctx, c)
	if errors.Is(err, driver.ErrExited) {
		return nil, fmt.Errorf("%w: %s", err, a.driver.LogTail())
	}
	return r, err
}

func (ex *execution) ensureOpen(a *actor) error {
	if a.opened {
		return nil
	}
	return ex.open(a, &scenario.Step{Actor: a.name, Verb: "open", Opts: map[string]string{}})
}

func (ex *execution) open(a *actor, s *scenario.Step) error {
	nodes, err := ex.nodeNames(s.Opt("nodes"))
	if err != nil {
		return err
	}
	if nodes == nil && ex.testCase.Sharded {
		nodes = slices.Sorted(maps.Keys(ex.env.Servers.URLs()))
	}
	a.link.RedirectTo(s.Opt("redirect-to"))
	o := command.Open(s, a.client, a.variant.Flavor)
	o.Endpoints, o.Namespace, o.Metadata = a.link.URLs(nodes), ex.env.Namespace, a.metadata()
	if s.Opt("dns") != "" {
		o.Endpoints = []string{a.link.NamedURL()}
	}
	if s.Opt("default-meta") != "" {
		o.Metadata = ""
	}
	if text := s.Opt("namespace"); text != "" {
		o.Namespace = text
	}
	if scheme := s.Opt("scheme"); scheme != "" {
		last := &o.Endpoints[len(o.GetEndpoints())-1]
		_, *last, _ = strings.Cut(*last, "://")
		if scheme != "none" {
			*last = scheme + "://" + *last
		}
	}
	if o.CallTimeoutMs == nil { // on a busy machine, a call can outlast the SDK's default
		timeout := uint32(ex.scaled(defaultTimeout).Milliseconds())
		o.CallTimeoutMs = &timeout
	}
	if tlsSetup := a.link.TLS; tlsSetup != nil {
		o.Authority, o.Identity = tlsSetup.CA, tlsSetup.Identity
	}
	if a.identity != nil {
		if err := a.identity.configure(o, s); err != nil {
			return err
		}
	}
	r, err := ex.call(a, &pb.Command{Action: &pb.Command_Open{Open: o}})
	if err != nil {
		return err
	}
	a.opened = r.GetReason() == ""
	wants := s.Want
	if len(wants) == 0 {
		wants = []scenario.Want{{Outcome: "ok"}}
	}
	return ex.checkResult(a, r, 0, wants)
}

// closeClient closes an actor's client. If the step expects "pending", the actor stays in use, and its
// handles must not be lost.
func (ex *execution) closeClient(a *actor, s *scenario.Step) error {
	c := command.Close(s, a.client)
	if w := s.Want[0]; w.Outcome == "pending" {
		v := ex.newValue(a, s)
		v.pending = a.driver.Send(c)
		ex.bind(w.Bind, v)
		return nil
	}
	start := time.Now()
	r, err := ex.call(a, c)
	if err != nil {
		return err
	}
	a.closed = time.Now()
	ex.expectLosses(a)
	return ex.checkResult(a, r, time.Since(start), s.Want)
}

// revokeGrant revokes the grant of any actor's handle through the SDK of actor a.
func (ex *execution) revokeGrant(a *actor, s *scenario.Step) error {
	h, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	ex.mu.Lock()
	h.lossExpected = true
	revoke := &pb.Revoke{Client: a.client, SessionId: h.state.GetSessionId(), GrantId: h.state.GetGrantId()}
	ex.mu.Unlock()
	start := time.Now()
	r, err := ex.call(a, &pb.Command{Action: &pb.Command_Revoke{Revoke: revoke}})
	if err != nil {
		return err
	}
	return ex.checkResult(a, r, time.Since(start), s.Want)
}

// expectLosses exempts all handles of an actor from the unexpected-loss check.
func (ex *execution) expectLosses(a *actor) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	for _, v := range ex.handles {
		if v.actor == a {
			v.lossExpected = true
		}
	}
}

// awaitOrBind waits for the result of a command or, if the step expects "pending" or "queued",
// binds the command to a variable for a later await.
func (ex *execution) awaitOrBind(a *actor, v *value, s *scenario.Step, offset int) error {
	switch w := s.Want[0]; w.Outcome {
	case "pending":
		ex.bind(w.Bind, v)
		return nil
	case "queued":
		ex.bind(w.Bind, v)
		return cmp.Or(ex.awaitQueued(a, v, offset), ex.checkTiming(time.Since(v.pending.SentAt), w.Conds))
	default:
		return ex.awaitResult(v, s.Want)
	}
}

// awaitQueued waits for the server's QUEUED event for one of the actor's sessions.
func (ex *execution) awaitQueued(a *actor, v *value, offset int) error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	go func() {
		select {
		case <-v.pending.Done():
			// The event may still be in flight.
			time.AfterFunc(time.Second, cancel)
		case <-ctx.Done():
		}
	}()
	e := ex.history.Find(ctx, offset, func(e *v1.WatchLocksResponse) bool {
		return e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_QUEUED && slices.Contains(a.link.Sessions(), e.GetSessionId())
	})
	select {
	case <-v.pending.Done():
		r, _ := v.pending.Result()
		if r.GetReason() == "UNSUPPORTED" {
			return UnsupportedError{a.variant}
		}
		return fmt.Errorf("got %s, want the request to be queued", match.ResultText(r))
	default:
	}
	if e == nil {
		return errors.New("the server did not report the request as queued")
	}
	return nil
}

// awaitResult waits for the result of a command and checks it. The timeout counts from when the
// command was sent.
func (ex *execution) awaitResult(v *value, wants []scenario.Want) error {
	timeout := ex.timeout(wants[0].Conds)
	select {
	case <-v.pending.Done():
	case <-time.After(timeout - time.Since(v.pending.SentAt)):
	case <-ex.ctx.Done():
		return context.Cause(ex.ctx)
	}
	select {
	case <-v.pending.Done(): // a timely result counts even if this step runs after the timeout
	default:
		return fmt.Errorf("no result within %s", timeout)
	}
	r, at := v.pending.Result()
	if at.Sub(v.pending.SentAt) > timeout {
		return fmt.Errorf("no result within %s: got %s after %s", timeout, match.ResultText(r), round(at.Sub(v.pending.SentAt)))
	}
	ex.logf("    %s of %s: %s", v.step.Verb, v.actor.name, match.ResultText(r))
	if r.GetHandle() != nil {
		ex.updateHandle(v, r.GetHandle())
	}
	if err := ex.checkResult(v.actor, r, at.Sub(v.pending.SentAt), wants); err != nil {
		return err
	}
	ex.bind(wants[0].Bind, v)
	return nil
}

// updateHandle stores the state of a handle and tracks it for the invariant checks.
func (ex *execution) updateHandle(v *value, h *pb.Handle) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	v.state = h
	if id := v.actor.identity; id != nil && id.direct {
		v.actor.link.AddSession(h.GetSessionId())
	}
	if !slices.Contains(ex.handles, v) && slices.Contains([]string{"acquire", "try", "campaign"}, v.step.Verb) {
		ex.handles = append(ex.handles, v)
	}
}

// handleStep executes release, resign, renew, convert or drop.
func (ex *execution) handleStep(a *actor, s *scenario.Step) error {
	h, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	if h.actor != a {
		return fmt.Errorf("%s belongs to %s", s.Args[0], h.actor.name)
	}
	if s.Verb == "release" || s.Verb == "resign" {
		ex.mu.Lock()
		h.lossExpected = true
		ex.mu.Unlock()
	}
	c := command.OnHandle(s, h.handle, command.Line(a.client, h.thread))
	offset := ex.history.Len()
	v := &value{actor: a, thread: h.thread, step: s, handle: h.handle, changed: make(chan struct{})}
	v.pending = a.driver.Send(c)
	if err := ex.awaitOrBind(a, v, s, offset); err != nil {
		return err
	}
	if v.state != nil {
		ex.updateHandle(h, v.state)
	}
	return nil
}

func (ex *execution) fetchHandle(v *value) (*pb.Handle, error) {
	r, err := ex.call(v.actor, &pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: v.handle}}})
	if err != nil {
		return nil, err
	}
	if r.GetHandle() == nil {
		return nil, errors.New("result of Check has no handle: " + match.ResultText(r))
	}
	return r.GetHandle(), nil
}

func (ex *execution) check(s *scenario.Step) error {
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	h, err := ex.fetchHandle(v)
	if err != nil {
		return err
	}
	ex.logf("    %s", match.HandleText(h))
	ex.updateHandle(v, h)
	if s.Want[0].Outcome == "lost" {
		v.lossExpected = true
	}
	return match.Handle(h, s.Want[0], ex.resolve)
}

func (ex *execution) read(a *actor, s *scenario.Step) error {
	l, err := command.Look(s, a.client)
	if err != nil {
		return err
	}
	start := time.Now()
	results, err := ex.readConcurrently(a, l, max(1, s.Int("times")))
	if err != nil {
		return err
	}
	took := time.Since(start)
	ex.logf("    %s", match.ResultText(results[0]))
	for _, r := range results {
		if err := ex.checkResult(a, r, took, s.Want); err != nil {
			return err
		}
	}
	return nil
}

// readConcurrently issues the same read n times in parallel.
func (ex *execution) readConcurrently(a *actor, l *pb.Look, n int) ([]*pb.Result, error) {
	results, errs := make([]*pb.Result, n), make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { results[i], errs[i] = ex.call(a, &pb.Command{Action: &pb.Command_Look{Look: l}}) })
	}
	wg.Wait()
	return results, cmp.Or(errs...)
}

func (ex *execution) fence(a *actor, s *scenario.Step) error {
	text, err := ex.resolve("token", s.Args[1])
	if err != nil {
		return err
	}
	token, err := strconv.ParseInt(text[0], 10, 64)
	if err != nil {
		return err
	}
	r, err := ex.call(a, &pb.Command{Action: &pb.Command_Fence{Fence: &pb.Fence{
		Resource: ex.env.Namespace + "/" + s.Args[0], Token: token, Read: s.Opt("read") != ""}}})
	if err != nil {
		return err
	}
	return ex.checkResult(a, r, 0, s.Want)
}

func (ex *execution) extra(a *actor, s *scenario.Step) error {
	x := &pb.Extra{Name: s.Args[0], Client: a.client}
	if len(s.Args) > 1 {
		v, err := ex.variable(s.Args[1])
		if err != nil {
			return err
		}
		x.Handle = v.handle
	}
	r, err := ex.call(a, &pb.Command{Action: &pb.Command_Extra{Extra: x}})
	if err != nil {
		return err
	}
	ex.logf("    %s", match.ResultText(r))
	return ex.checkResult(a, r, 0, s.Want)
}
