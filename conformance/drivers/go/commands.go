package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

const unsupported = "UNSUPPORTED"

// execute runs one command and returns its result.
func (t *driver) answer(ctx context.Context, c *pb.Command) *pb.Result {
	switch a := c.GetAction().(type) {
	case *pb.Command_Hello:
		return &pb.Result{Driver: &pb.Driver{Sdk: "go", Version: "dev", Flavors: []string{"sync"},
			Features: []string{"deadline", "election", "explain", "run", "fence", "tls", "context", "context-cause"}}}
	case *pb.Command_Open:
		return t.open(ctx, a.Open)
	case *pb.Command_Close:
		return result(t.client(a.Close.GetClient()).Close(ctx))
	case *pb.Command_Acquire:
		return t.acquire(ctx, c.GetLine(), a.Acquire)
	case *pb.Command_Release:
		return t.withHandle(a.Release.GetHandle(), func(h *held) error { return t.release(ctx, h, a.Release) })
	case *pb.Command_Renew:
		return t.withHandle(a.Renew.GetHandle(), func(h *held) error { return h.Renew(ctx) })
	case *pb.Command_Convert:
		return t.withHandle(a.Convert.GetHandle(), func(h *held) error { return convert(ctx, h, a.Convert) })
	case *pb.Command_Check:
		return t.withHandle(a.Check.GetHandle(), func(*held) error { return nil })
	case *pb.Command_Cancel:
		t.cancel(a.Cancel.GetCommand())
		return &pb.Result{}
	case *pb.Command_Look:
		rows, err := look(ctx, t.client(a.Look.GetClient()), a.Look)
		r := result(err)
		r.Rows = rows
		return r
	case *pb.Command_Watch:
		return result(t.watch(ctx, c.GetId(), a.Watch))
	case *pb.Command_Run:
		return t.run(ctx, c.GetId(), a.Run)
	case *pb.Command_Proceed:
		t.proceed(a.Proceed.GetCommand())
		return &pb.Result{}
	case *pb.Command_Fence:
		access := fence.Write
		if a.Fence.GetRead() {
			access = fence.Read
		}
		return result(t.guard.Check(a.Fence.GetResource(), a.Fence.GetToken(), access))
	case *pb.Command_Extra:
		return t.extra(a.Extra)
	}
	return &pb.Result{Reason: unsupported}
}

func (t *driver) client(name string) *holdfast.Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clients[name]
}

func (t *driver) cancel(command uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if stop := t.stops[command]; stop != nil {
		stop()
	}
}

func (t *driver) proceed(command uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case t.steps[command] <- struct{}{}: // a nil channel, and thus skipped, for an unknown command
	default:
	}
}

// withHandle calls f on the named handle, and adds the handle's state afterwards to the result.
func (t *driver) withHandle(name string, f func(*held) error) *pb.Result {
	t.mu.Lock()
	h := t.handles[name]
	t.mu.Unlock()
	if h == nil {
		return &pb.Result{Reason: unsupported, Message: "no handle " + name}
	}
	r := result(f(h))
	r.Handle = show(h)
	return r
}

func show(h *held) *pb.Handle {
	risky := false
	select {
	case <-h.AtRisk():
		risky = true
	default:
	}
	return &pb.Handle{Held: h.Check() == nil, Lost: string(h.LostReason()), Token: h.Token(),
		GrantId: h.GrantID(), SessionId: h.SessionID(), Claims: claimsOut(h.Claims()),
		RemainingMs: uint32(h.Remaining().Milliseconds()), AtRisk: risky, Ended: h.Context().Err() != nil}
}

func (t *driver) open(ctx context.Context, o *pb.Open) *pb.Result {
	opts := []holdfast.Option{holdfast.Endpoints(o.GetEndpoints()...), holdfast.WithNamespace(o.GetNamespace()),
		holdfast.WithClientMetadata(o.GetMetadata())}
	if o.TtlMs != nil {
		opts = append(opts, holdfast.WithTTL(ms(o.GetTtlMs())))
	}
	if o.CallTimeoutMs != nil {
		opts = append(opts, holdfast.WithCallTimeout(ms(o.GetCallTimeoutMs())))
	}
	if o.SafetyMarginMs != nil {
		opts = append(opts, holdfast.WithSafetyMargin(ms(o.GetSafetyMarginMs())))
	}
	if o.FollowLeader != nil {
		opts = append(opts, holdfast.WithLeaderFollowing(o.GetFollowLeader()))
	}
	if o.GetAuthority() != "" {
		opts = append(opts, holdfast.WithTLS(tlsOf(o)))
	}
	c, err := holdfast.New(ctx, opts...)
	if err != nil {
		return result(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clients[o.GetClient()] = c
	return &pb.Result{}
}

func tlsOf(o *pb.Open) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(o.GetAuthority()))
	if own, err := tls.X509KeyPair([]byte(o.GetIdentity()), []byte(o.GetIdentity())); err == nil {
		config.Certificates = []tls.Certificate{own}
	}
	return config
}

func (t *driver) acquire(ctx context.Context, line string, a *pb.Acquire) *pb.Result {
	c := t.client(a.GetClient())
	ctx, end := t.within(ctx, line, a.GetParent())
	defer end()
	if a.DeadlineMs != nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ms(a.GetDeadlineMs()))
		defer stop()
	}
	h := &held{name: a.GetHandle()}
	opts := append(options(a), holdfast.WithOwner(t.owner(c, a)))
	var err error
	switch lock := lockOf(c, a.GetClaims()); {
	case a.GetCampaign():
		h.election = c.Election(a.GetClaims()[0].GetName(), opts...)
		h.Handle, err = h.election.Campaign(ctx, a.GetMetadata())
	case a.GetParent() != "":
		if a.GetTry() {
			opts = append(opts, holdfast.WithWaitLimit(0))
		}
		h.Handle, err = h.enter(ctx, lock, opts)
	case a.GetTry():
		var ok bool
		h.Handle, ok, err = lock.TryAcquire(ctx, opts...)
		if err == nil && !ok {
			return &pb.Result{Reason: string(holdfast.ReasonHeld)}
		}
	default:
		h.Handle, err = lock.Acquire(ctx, opts...)
	}
	if err != nil {
		return result(err)
	}
	t.mu.Lock()
	t.handles[h.name] = h
	if l := t.lines[line]; l != nil {
		l.handles = append(l.handles, h)
	}
	t.mu.Unlock()
	t.follow(h)
	return &pb.Result{Handle: show(h)}
}

// owner returns the explicit owner that an acquire names, or nil.
func (t *driver) owner(c *holdfast.Client, a *pb.Acquire) *holdfast.Owner {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := [2]string{a.GetClient(), a.GetOwner()}
	if a.GetOwner() != "" && t.owners[key] == nil {
		t.owners[key] = c.NewOwner()
	}
	return t.owners[key]
}

// enter starts a Do block in a goroutine, which stays in the block until h.leave is called.
func (h *held) enter(ctx context.Context, lock *holdfast.Lock, opts []holdfast.AcquireOption) (*holdfast.Handle, error) {
	entered, failed, leave := make(chan *holdfast.Handle), make(chan error, 1), make(chan struct{})
	h.leave = sync.OnceFunc(func() { close(leave) })
	go func() {
		failed <- lock.Do(ctx, func(_ context.Context, handle *holdfast.Handle) error {
			entered <- handle
			<-leave
			return nil
		}, opts...)
	}()
	select {
	case handle := <-entered:
		return handle, nil
	case err := <-failed:
		return nil, err
	}
}

func lockOf(c *holdfast.Client, claims []*pb.Claim) *holdfast.Lock {
	var locks []*holdfast.Lock
	for _, claim := range claims {
		mode, _ := holdfast.ParseMode(claim.GetMode())
		locks = append(locks, c.Lock(claim.GetName()).Mode(mode))
	}
	if len(locks) == 1 {
		return locks[0]
	}
	return c.All(locks...)
}

func options(a *pb.Acquire) []holdfast.AcquireOption {
	var opts []holdfast.AcquireOption
	if a.WaitMs != nil {
		opts = append(opts, holdfast.WithWaitLimit(ms(a.GetWaitMs())))
	}
	if a.Priority != nil {
		opts = append(opts, holdfast.WithPriority(int(a.GetPriority())))
	}
	if a.LeaseMs != nil {
		opts = append(opts, holdfast.WithLease(ms(a.GetLeaseMs())))
	}
	if a.MaxHoldMs != nil {
		opts = append(opts, holdfast.WithMaxHold(ms(a.GetMaxHoldMs())))
	}
	if a.LockDelayMs != nil {
		opts = append(opts, holdfast.WithLockDelay(ms(a.GetLockDelayMs())))
	}
	if a.GetReleaseOwner() {
		opts = append(opts, holdfast.WithDeadlockAction(holdfast.ReleaseOwner))
	}
	if a.GetNoReentry() {
		opts = append(opts, holdfast.WithoutReentry())
	}
	if a.GetMetadata() != "" {
		opts = append(opts, holdfast.WithMetadata(a.GetMetadata()))
	}
	return opts
}

func (t *driver) release(ctx context.Context, h *held, r *pb.Release) error {
	t.mu.Lock()
	h.released = true
	t.mu.Unlock()
	if r.DeadlineMs != nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ms(r.GetDeadlineMs()))
		defer stop()
	}
	if h.leave != nil {
		defer h.leave()
	}
	if r.GetResign() {
		return h.election.Resign(ctx)
	}
	return h.Release(ctx)
}

func convert(ctx context.Context, h *held, c *pb.Convert) error {
	if c.GetMode() == "" {
		return h.Drop(ctx, c.GetName())
	}
	mode, err := holdfast.ParseMode(c.GetMode())
	if err != nil {
		return err
	}
	return h.Convert(ctx, c.GetName(), mode, options(&pb.Acquire{WaitMs: c.WaitMs, Priority: c.Priority})...)
}

// run acquires the claims in order inside Client.Run. In the first attempt it pauses after the
// first lock until the runner sends Proceed, so that a scenario can set up a deadlock.
func (t *driver) run(ctx context.Context, id uint64, a *pb.Run) *pb.Result {
	c := t.client(a.GetClient())
	attempts := uint32(0)
	err := c.Run(ctx, func(ctx context.Context) error {
		attempts++
		for i, claim := range a.GetClaims() {
			if _, err := lockOf(c, []*pb.Claim{claim}).Acquire(ctx); err != nil {
				return err
			}
			if i > 0 || attempts > 1 {
				continue
			}
			t.push(&pb.Event{Kind: pb.EventKind_EVENT_KIND_STEP, Command: id})
			t.mu.Lock()
			step := t.steps[id]
			t.mu.Unlock()
			<-step
		}
		return nil
	})
	r := result(err)
	r.Attempts = attempts
	return r
}

func (t *driver) extra(x *pb.Extra) *pb.Result {
	if x.GetName() != "context-cause" {
		return &pb.Result{Reason: unsupported}
	}
	cells := map[string]string{}
	r := t.withHandle(x.GetHandle(), func(h *held) error {
		cause := context.Cause(h.Context())
		cells["cause"] = result(cause).GetReason()
		cells["lost"] = result(cause).GetFailure().GetLost()
		return nil
	})
	r.Rows = []*pb.Row{{Cells: cells}}
	return r
}

// result converts the error of an SDK call, which may be nil, to a protocol result.
func result(err error) *pb.Result {
	if err == nil {
		return &pb.Result{}
	}
	r := &pb.Result{Message: err.Error(), Failure: &pb.Failure{Unavailable: errors.Is(err, holdfast.ErrUnavailable)}}
	var lost *holdfast.LostError
	var e *holdfast.Error
	switch {
	case errors.As(err, &lost):
		r.Reason, r.Failure.Lost = "LOST", string(lost.Reason)
	case errors.As(err, &e):
		r.Reason = string(e.Reason)
		r.Failure.Field, r.Failure.Limit, r.Failure.Position = e.Field, e.Limit, uint32(e.Position)
		for _, b := range e.Blockers {
			r.Failure.Blockers = append(r.Failure.Blockers, row("kind", b.Kind, "name", b.Name,
				"mode", b.Mode.Short(), "session", b.SessionID, "grant", b.GrantID))
		}
		for _, s := range e.Cycle {
			r.Failure.Cycle = append(r.Failure.Cycle, row("session", s.SessionID, "name", s.Claim.Name,
				"mode", s.Claim.Mode.Short()))
		}
	case errors.Is(err, fence.ErrStale):
		r.Reason = "STALE"
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		r.Reason = string(holdfast.ReasonCancelled)
	default:
		r.Reason = fmt.Sprintf("%T", err)
	}
	return r
}

// row builds a row from alternating names and values, omitting zero values.
func row(cells ...any) *pb.Row {
	r := &pb.Row{Cells: map[string]string{}}
	for i := 0; i < len(cells); i += 2 {
		if text := fmt.Sprint(cells[i+1]); text != "" && text != "0" && text != "false" {
			r.Cells[cells[i].(string)] = text
		}
	}
	return r
}

func claimsOut(claims []holdfast.Claim) []*pb.Claim {
	var out []*pb.Claim
	for _, c := range claims {
		out = append(out, &pb.Claim{Name: c.Name, Mode: c.Mode.Short()})
	}
	return out
}

func claimsText(claims []holdfast.Claim) string {
	var out []string
	for _, c := range claims {
		out = append(out, c.Name+":"+c.Mode.Short())
	}
	return strings.Join(out, ",")
}

func ms(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
