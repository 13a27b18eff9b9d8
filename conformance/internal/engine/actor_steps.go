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

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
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
	o := &pb.Open{Client: a.client, Flavor: a.variant.Flavor, Endpoints: a.link.URLs(nodes),
		Namespace: ex.env.Namespace, Metadata: a.metadata(), TrustedHosts: commaList(s.Opt("trusted-hosts"))}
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
	o.TtlMs, o.CallTimeoutMs = millis(s, "ttl"), millis(s, "call-timeout")
	if o.CallTimeoutMs == nil && ex.testCase.Sharded { // one call may have to connect to both clusters
		timeout := uint32(ex.scaled(defaultTimeout).Milliseconds())
		o.CallTimeoutMs = &timeout
	}
	o.SafetyMarginMs = millis(s, "safety-margin")
	if text := s.Opt("follow-leader"); text != "" {
		follow := text == "true"
		o.FollowLeader = &follow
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
	c := &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client,
		TimeoutMs: millis(s, "timeout"), Release: s.Opt("release") != ""}}}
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

func commaList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

func millis(s *scenario.Step, name string) *uint32 {
	text, ok := s.Opts[name]
	if !ok {
		return nil
	}
	n := uint32(scenario.Duration(text).Milliseconds())
	return &n
}

// threadName qualifies a logical thread's name, since concurrent cases share a driver.
func (ex *execution) threadName(a *actor, thread string) string {
	if thread == "" {
		return ""
	}
	return a.client + "@" + thread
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
		return fmt.Errorf("got %s, want the request to be queued", resultText(r))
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
		return fmt.Errorf("no result within %s: got %s after %s", timeout, resultText(r), round(at.Sub(v.pending.SentAt)))
	}
	ex.logf("    %s of %s: %s", v.step.Verb, v.actor.name, resultText(r))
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
	c := &pb.Command{Line: ex.threadName(a, h.thread)}
	switch s.Verb {
	case "release", "resign":
		ex.mu.Lock()
		h.lossExpected = true
		ex.mu.Unlock()
		c.Action = &pb.Command_Release{Release: &pb.Release{Handle: h.handle, Resign: s.Verb == "resign",
			DeadlineMs: millis(s, "deadline")}}
	case "renew":
		c.Action = &pb.Command_Renew{Renew: &pb.Renew{Handle: h.handle, LeaseMs: millis(s, "lease"), MinHoldMs: millis(s, "min-hold")}}
	case "convert", "drop":
		convert := &pb.Convert{Handle: h.handle, Name: s.Args[1], WaitMs: millis(s, "wait")}
		if s.Verb == "convert" {
			convert.Mode = s.Args[2]
		}
		c.Action = &pb.Command_Convert{Convert: convert}
	}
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
		return nil, errors.New("result of Check has no handle: " + resultText(r))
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
	ex.logf("    %s", handleText(h))
	ex.updateHandle(v, h)
	w := s.Want[0]
	conds := maps.Clone(w.Conds)
	switch {
	case w.Outcome == "held" && !h.GetHeld(), w.Outcome == "lost" && (h.GetHeld() || h.GetLost() == ""),
		w.Outcome == "released" && (h.GetHeld() || h.GetLost() != ""):
		return fmt.Errorf("handle is %s; want %s", handleText(h), w.Outcome)
	case w.Outcome == "lost":
		v.lossExpected = true
		if want := conds["reason"]; want != "" && want != h.GetLost() {
			return fmt.Errorf("handle is %s; want loss reason %s", handleText(h), want)
		}
		delete(conds, "reason")
	}
	return ex.checkConditions(&pb.Result{Handle: h}, conds)
}

func (ex *execution) read(a *actor, s *scenario.Step) error {
	kinds := map[string]pb.LookKind{"lock": pb.LookKind_LOOK_KIND_LOCK, "locks": pb.LookKind_LOOK_KIND_LOCKS,
		"sessions": pb.LookKind_LOOK_KIND_SESSIONS, "explain": pb.LookKind_LOOK_KIND_EXPLAIN,
		"leader": pb.LookKind_LOOK_KIND_LEADER, "session": pb.LookKind_LOOK_KIND_SESSION, "candidates": pb.LookKind_LOOK_KIND_CANDIDATES}
	l := &pb.Look{Client: a.client, Kind: kinds[s.Args[0]], Stale: s.Opt("stale") != ""}
	if l.GetKind() == 0 {
		return fmt.Errorf("unknown read type %q: must be one of %s", s.Args[0], strings.Join(slices.Sorted(maps.Keys(kinds)), ", "))
	}
	if len(s.Args) > 1 {
		l.Name = s.Args[1]
	}
	if text := s.Opt("page"); text != "" {
		n, _ := strconv.Atoi(text)
		size := uint32(n)
		l.PageSize = &size
	}
	times, _ := strconv.Atoi(s.Opt("times"))
	start := time.Now()
	results, err := ex.readConcurrently(a, l, max(1, times))
	if err != nil {
		return err
	}
	took := time.Since(start)
	ex.logf("    %s", resultText(results[0]))
	for _, r := range results {
		err := ex.checkResult(a, r, took, s.Want)
		if err == nil && isRowType(s.Want[0].Outcome) {
			err = ex.checkRows(r.GetRows(), s.Want)
		}
		if err != nil {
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
	ex.logf("    %s", resultText(r))
	if err := ex.checkResult(a, r, 0, s.Want); err != nil || s.Want[0].Outcome != "row" {
		return err
	}
	return ex.checkRows(r.GetRows(), s.Want)
}
