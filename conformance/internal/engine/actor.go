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
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// step carries out one line.
func (p *play) step(s *story.Step) error {
	p.say("%s", s.Text)
	if s.Actor == "" {
		return p.runnerStep(s)
	}
	a := p.actors[s.Actor]
	if s.Verb == "open" {
		return p.open(a, s)
	}
	if err := p.ensureOpen(a); err != nil {
		return err
	}
	switch s.Verb {
	case "close":
		return p.closeClient(a, s)
	case "acquire", "try", "campaign":
		return p.acquire(a, s)
	case "flood":
		return p.flood(a, s)
	case "release", "resign", "renew", "convert", "drop":
		return p.onHandle(a, s)
	case "check":
		return p.check(s)
	case "cancel":
		v, err := p.variable(s.Args[0])
		if err != nil {
			return err
		}
		_, err = p.call(a, &pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{Command: v.pending.ID}}})
		return err
	case "read":
		return p.read(a, s)
	case "watch", "observe":
		return p.watch(a, s)
	case "run":
		return p.run(a, s)
	case "proceed":
		v, err := p.variable(s.Args[0])
		if err != nil {
			return err
		}
		_, err = p.call(a, &pb.Command{Action: &pb.Command_Proceed{Proceed: &pb.Proceed{Command: v.pending.ID}}})
		return err
	case "fence":
		return p.fence(a, s)
	case "extra":
		return p.extra(a, s)
	case "sees":
		return p.sees(s)
	}
	return fmt.Errorf("the engine cannot %s", s.Verb)
}

// call sends a command that has to be answered soon.
func (p *play) call(a *actor, c *pb.Command) (*pb.Result, error) {
	ctx, cancel := context.WithTimeoutCause(p.ctx, p.scaled(patience), fmt.Errorf("no answer within %s", p.scaled(patience)))
	defer cancel()
	r, err := a.t.Call(ctx, c)
	if errors.Is(err, driver.ErrGone) {
		return nil, fmt.Errorf("%w: %s", err, a.t.LogTail())
	}
	return r, err
}

func (p *play) ensureOpen(a *actor) error {
	if a.opened {
		return nil
	}
	return p.open(a, &story.Step{Actor: a.name, Verb: "open", Opts: map[string]string{}})
}

func (p *play) open(a *actor, s *story.Step) error {
	nodes, err := p.nodeNames(s.Opt("nodes"))
	if err != nil {
		return err
	}
	o := &pb.Open{Client: a.client, Flavor: a.role.Flavor, Endpoints: a.link.URLs(nodes),
		Namespace: p.stage.Namespace, Metadata: "conformance actor " + a.name}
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
	o.SafetyMarginMs = millis(s, "safety-margin")
	if text := s.Opt("follow-leader"); text != "" {
		follow := text == "true"
		o.FollowLeader = &follow
	}
	if secured := a.link.TLS; secured != nil {
		o.Authority, o.Identity = secured.Authority, secured.Identity
	}
	r, err := p.call(a, &pb.Command{Action: &pb.Command_Open{Open: o}})
	if err != nil {
		return err
	}
	a.opened = r.GetReason() == ""
	wants := s.Want
	if len(wants) == 0 {
		wants = []story.Want{{Word: "ok"}}
	}
	return p.judge(a, r, 0, wants)
}

func (p *play) closeClient(a *actor, s *story.Step) error {
	begun := time.Now()
	r, err := p.call(a, &pb.Command{Action: &pb.Command_Close{Close: &pb.Close{Client: a.client}}})
	if err != nil {
		return err
	}
	a.closed = time.Now()
	p.expectLosses(a)
	return p.judge(a, r, time.Since(begun), s.Want)
}

// expectLosses notes that what an actor holds may be lost from now on, since it closes.
func (p *play) expectLosses(a *actor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.handles {
		if v.actor == a {
			v.expected = true
		}
	}
}

func millis(s *story.Step, name string) *uint32 {
	text, ok := s.Opts[name]
	if !ok {
		return nil
	}
	n := uint32(story.Duration(text).Milliseconds())
	return &n
}

func claimOf(text string) *pb.Claim {
	if i := strings.LastIndexByte(text, ':'); i > 0 && slices.Contains([]string{"X", "S", "IS", "IX", "SIX"}, text[i+1:]) {
		return &pb.Claim{Name: text[:i], Mode: text[i+1:]}
	}
	return &pb.Claim{Name: text, Mode: "X"}
}

func (p *play) acquire(a *actor, s *story.Step) error {
	v := p.newValue(a, s)
	mark := p.history.Mark()
	if err := p.send(a, v, s); err != nil {
		return err
	}
	return p.begun(a, v, s, mark)
}

// send sends an acquire.
func (p *play) send(a *actor, v *value, s *story.Step) error {
	q := &pb.Acquire{Client: a.client, Handle: v.handle, Try: s.Verb == "try", Campaign: s.Verb == "campaign",
		WaitMs: millis(s, "wait"), DeadlineMs: millis(s, "deadline"), LeaseMs: millis(s, "lease"),
		MaxHoldMs: millis(s, "max-hold"), LockDelayMs: millis(s, "lock-delay"),
		ReleaseOwner: s.Opt("release-owner") != "", NoReentry: s.Opt("no-reentry") != "", Metadata: s.Opt("meta"),
		Owner: s.Opt("owner")}
	if name := s.Opt("parent"); name != "" {
		parent, err := p.variable(name)
		if err != nil {
			return err
		}
		if parent.actor != a {
			return fmt.Errorf("parent=%s is not a handle of %s", name, a.name)
		}
		q.Parent = parent.handle
	}
	if text := s.Opt("priority"); text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return err
		}
		n32 := int32(n)
		q.Priority = &n32
	}
	for _, name := range s.Args {
		q.Claims = append(q.Claims, claimOf(name))
	}
	v.pending = a.t.Send(&pb.Command{Line: p.lineOf(a, s.Work), Action: &pb.Command_Acquire{Acquire: q}})
	return nil
}

// lineOf names a line of work so that no other case has the same.
func (p *play) lineOf(a *actor, work string) string {
	if work == "" {
		return ""
	}
	return a.client + "@" + work
}

// begun deals with a command that was sent: it waits for its outcome, or leaves it to later steps.
func (p *play) begun(a *actor, v *value, s *story.Step, mark int) error {
	switch w := s.Want[0]; w.Word {
	case "pending":
		p.bind(w.Bind, v)
		return nil
	case "queued":
		p.bind(w.Bind, v)
		return p.awaitQueued(a, v, mark)
	default:
		return p.outcome(v, s.Want)
	}
}

// awaitQueued waits until the servers say that a request of the actor waits.
func (p *play) awaitQueued(a *actor, v *value, mark int) error {
	ctx, cancel := context.WithTimeout(p.ctx, p.scaled(patience))
	defer cancel()
	go func() {
		select {
		case <-v.pending.Done():
			// The event may be under way.
			time.AfterFunc(time.Second, cancel)
		case <-ctx.Done():
		}
	}()
	e := p.history.Find(ctx, mark, func(e *v1.WatchLocksResponse) bool {
		return e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_QUEUED && slices.Contains(a.link.Sessions(), e.GetSessionId())
	})
	select {
	case <-v.pending.Done():
		r, _ := v.pending.Result()
		if r.GetReason() == "UNSUPPORTED" {
			return Unsupported{a.role}
		}
		return fmt.Errorf("it should wait, and got %s", told(r))
	default:
	}
	if e == nil {
		return errors.New("the servers do not have it in their queue")
	}
	return nil
}

// outcome waits for the result of a command and judges it.
func (p *play) outcome(v *value, wants []story.Want) error {
	limit := p.within(wants[0].Conds)
	select {
	case <-v.pending.Done():
	case <-time.After(limit - time.Since(v.pending.Begun)):
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
	select {
	case <-v.pending.Done(): // it may have come in time, which has passed before anybody looked
	default:
		return fmt.Errorf("no answer within %s", limit)
	}
	r, at := v.pending.Result()
	if at.Sub(v.pending.Begun) > limit {
		return fmt.Errorf("no answer within %s: %s came after %s", limit, told(r), round(at.Sub(v.pending.Begun)))
	}
	p.say("    %s of %s: %s", v.step.Verb, v.actor.name, told(r))
	if r.GetHandle() != nil {
		p.granted(v, r.GetHandle())
	}
	if err := p.judge(v.actor, r, at.Sub(v.pending.Begun), wants); err != nil {
		return err
	}
	p.bind(wants[0].Bind, v)
	return nil
}

// granted notes a handle that an actor has now.
func (p *play) granted(v *value, h *pb.Handle) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v.state = h
	if !slices.Contains(p.handles, v) && slices.Contains([]string{"acquire", "try", "campaign"}, v.step.Verb) {
		p.handles = append(p.handles, v)
	}
}

// onHandle carries out what is done with a handle.
func (p *play) onHandle(a *actor, s *story.Step) error {
	h, err := p.variable(s.Args[0])
	if err != nil {
		return err
	}
	if h.actor != a {
		return fmt.Errorf("%s belongs to %s", s.Args[0], h.actor.name)
	}
	c := &pb.Command{Line: p.lineOf(a, h.work)}
	switch s.Verb {
	case "release", "resign":
		p.mu.Lock()
		h.expected = true
		p.mu.Unlock()
		c.Action = &pb.Command_Release{Release: &pb.Release{Handle: h.handle, Resign: s.Verb == "resign",
			DeadlineMs: millis(s, "deadline")}}
	case "renew":
		c.Action = &pb.Command_Renew{Renew: &pb.Renew{Handle: h.handle}}
	case "convert", "drop":
		convert := &pb.Convert{Handle: h.handle, Name: s.Args[1], WaitMs: millis(s, "wait")}
		if s.Verb == "convert" {
			convert.Mode = s.Args[2]
		}
		c.Action = &pb.Command_Convert{Convert: convert}
	}
	mark := p.history.Mark()
	v := &value{actor: a, work: h.work, step: s, handle: h.handle, changed: make(chan struct{})}
	v.pending = a.t.Send(c)
	if err := p.begun(a, v, s, mark); err != nil {
		return err
	}
	if v.state != nil {
		p.granted(h, v.state)
	}
	return nil
}

func (p *play) checkNow(v *value) (*pb.Handle, error) {
	r, err := p.call(v.actor, &pb.Command{Action: &pb.Command_Check{Check: &pb.Check{Handle: v.handle}}})
	if err != nil {
		return nil, err
	}
	if r.GetHandle() == nil {
		return nil, errors.New("Check has to answer with the handle: " + told(r))
	}
	return r.GetHandle(), nil
}

func (p *play) check(s *story.Step) error {
	v, err := p.variable(s.Args[0])
	if err != nil {
		return err
	}
	h, err := p.checkNow(v)
	if err != nil {
		return err
	}
	p.say("    %s", handleText(h))
	p.granted(v, h)
	w := s.Want[0]
	conds := maps.Clone(w.Conds)
	switch {
	case w.Word == "held" && !h.GetHeld(), w.Word == "lost" && (h.GetHeld() || h.GetLost() == ""),
		w.Word == "over" && (h.GetHeld() || h.GetLost() != ""):
		return fmt.Errorf("it is %s", handleText(h))
	case w.Word == "lost":
		v.expected = true
		if want := conds["reason"]; want != "" && want != h.GetLost() {
			return fmt.Errorf("it is %s", handleText(h))
		}
		delete(conds, "reason")
	}
	return p.judgeConds(&pb.Result{Handle: h}, conds)
}

func (p *play) read(a *actor, s *story.Step) error {
	kinds := map[string]pb.LookKind{"lock": pb.LookKind_LOOK_KIND_LOCK, "locks": pb.LookKind_LOOK_KIND_LOCKS,
		"sessions": pb.LookKind_LOOK_KIND_SESSIONS, "explain": pb.LookKind_LOOK_KIND_EXPLAIN,
		"leader": pb.LookKind_LOOK_KIND_LEADER, "session": pb.LookKind_LOOK_KIND_SESSION}
	l := &pb.Look{Client: a.client, Kind: kinds[s.Args[0]], Stale: s.Opt("stale") != ""}
	if l.GetKind() == 0 {
		return fmt.Errorf("%q cannot be read: %s", s.Args[0], strings.Join(slices.Sorted(maps.Keys(kinds)), ", "))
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
	begun := time.Now()
	results, err := p.lookAtOnce(a, l, max(1, times))
	if err != nil {
		return err
	}
	took := time.Since(begun)
	p.say("    %s", told(results[0]))
	for _, r := range results {
		err := p.judge(a, r, took, s.Want)
		if err == nil && isRow(s.Want[0].Word) {
			err = p.judgeRows(r.GetRows(), s.Want)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lookAtOnce has an actor make n reads at the same time.
func (p *play) lookAtOnce(a *actor, l *pb.Look, n int) ([]*pb.Result, error) {
	results, errs := make([]*pb.Result, n), make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { results[i], errs[i] = p.call(a, &pb.Command{Action: &pb.Command_Look{Look: l}}) })
	}
	all.Wait()
	return results, cmp.Or(errs...)
}
