package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

const unsupported = "UNSUPPORTED"

// execute runs one command and returns its result.
func (d *driver) execute(ctx context.Context, c *pb.Command) *pb.Result {
	switch a := c.GetAction().(type) {
	case *pb.Command_Hello:
		return &pb.Result{Driver: &pb.Driver{Sdk: "go", Version: "dev", Flavors: []string{"sync"},
			Features: []string{"deadline", "election", "explain", "run", "fence", "tls", "auth", "context", "context-cause",
				"abandon", "withdraw"}}}
	case *pb.Command_Open:
		return d.open(a.Open)
	case *pb.Command_Close:
		return result(closeClient(ctx, d.client(a.Close.GetClient()), a.Close))
	case *pb.Command_Revoke:
		ref := holdfast.GrantRef{SessionID: a.Revoke.GetSessionId(), GrantID: a.Revoke.GetGrantId()}
		ctx, stop := context.WithTimeout(ctx, d.callTimeout(a.Revoke.GetClient()))
		defer stop()
		return result(d.client(a.Revoke.GetClient()).Admin().RevokeGrant(ctx, ref, "conformance"))
	case *pb.Command_Acquire:
		return d.acquire(ctx, c.GetLine(), a.Acquire)
	case *pb.Command_Release:
		return d.withHandle(a.Release.GetHandle(), func(h *namedHandle) error { return d.release(ctx, h, a.Release) })
	case *pb.Command_Renew:
		opts := []holdfast.RenewOption{holdfast.WithLease(ms(a.Renew.GetLeaseMs())), holdfast.WithMinHold(ms(a.Renew.GetMinHoldMs()))}
		return d.withHandle(a.Renew.GetHandle(), func(h *namedHandle) error { return h.Renew(ctx, opts...) })
	case *pb.Command_Convert:
		return d.withHandle(a.Convert.GetHandle(), func(h *namedHandle) error { return convert(ctx, h, a.Convert) })
	case *pb.Command_Check:
		return d.withHandle(a.Check.GetHandle(), func(*namedHandle) error { return nil })
	case *pb.Command_Cancel:
		d.cancel(a.Cancel.GetCommand())
		return &pb.Result{}
	case *pb.Command_Look:
		rows, err := read(ctx, d.client(a.Look.GetClient()), a.Look)
		r := result(err)
		r.Rows = rows
		return r
	case *pb.Command_Watch:
		return result(d.watch(ctx, c.GetId(), a.Watch))
	case *pb.Command_Run:
		return d.run(ctx, c.GetId(), a.Run)
	case *pb.Command_Proceed:
		d.proceed(a.Proceed.GetCommand())
		return &pb.Result{}
	case *pb.Command_Fence:
		access := fence.Write
		if a.Fence.GetRead() {
			access = fence.Read
		}
		return result(d.guard.Check(a.Fence.GetResource(), a.Fence.GetToken(), access))
	case *pb.Command_Extra:
		return d.extra(ctx, a.Extra)
	}
	return &pb.Result{Reason: unsupported}
}

func (d *driver) client(name string) *holdfast.Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clients[name]
}

// callTimeout returns the deadline for an administrative call, whose default is too long for a case.
func (d *driver) callTimeout(client string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(d.callTimeouts[client], 30*time.Second)
}

func closeClient(ctx context.Context, c *holdfast.Client, request *pb.Close) error {
	if request.TimeoutMs != nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ms(request.GetTimeoutMs()))
		defer stop()
	}
	if request.GetRelease() {
		return c.Close(ctx, holdfast.ReleaseLocks())
	}
	return c.Close(ctx)
}

func (d *driver) cancel(command uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if stop := d.cancels[command]; stop != nil {
		stop()
	}
}

func (d *driver) proceed(command uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case d.steps[command] <- struct{}{}: // a nil channel, and thus skipped, for an unknown command
	default:
	}
}

// withHandle calls f on the named handle, and adds the handle's state afterwards to the result.
func (d *driver) withHandle(name string, f func(*namedHandle) error) *pb.Result {
	d.mu.Lock()
	h := d.handles[name]
	d.mu.Unlock()
	if h == nil {
		return &pb.Result{Reason: unsupported, Message: "no handle " + name}
	}
	r := result(f(h))
	r.Handle = handleToProto(h)
	return r
}

func handleToProto(h *namedHandle) *pb.Handle {
	atRisk := false
	select {
	case <-h.AtRisk():
		atRisk = true
	default:
	}
	request, _ := h.ReleaseRequest()
	return &pb.Handle{Held: h.Check() == nil, Lost: string(h.LostReason()), Token: h.Token(),
		GrantId: h.GrantID(), SessionId: h.SessionID(), Claims: claimsToProto(h.Claims()),
		ReleaseCause: string(request.Cause), ReleaseReason: request.Reason,
		RevokeInMs:  uint32(max(0, time.Until(request.Deadline).Milliseconds())),
		RemainingMs: uint32(h.Remaining().Milliseconds()), AtRisk: atRisk, Ended: h.Context().Err() != nil}
}

func (d *driver) open(o *pb.Open) *pb.Result {
	opts := []holdfast.Option{holdfast.Endpoints(o.GetEndpoints()...), holdfast.WithNamespace(o.GetNamespace())}
	if o.GetMetadata() != "" {
		opts = append(opts, holdfast.WithClientMetadata(o.GetMetadata()))
	}
	if o.TtlMs != nil {
		opts = append(opts, holdfast.WithTTL(ms(o.GetTtlMs())))
	}
	if o.CallTimeoutMs != nil {
		opts = append(opts, holdfast.WithCallTimeout(ms(o.GetCallTimeoutMs())))
	}
	if o.SafetyMarginMs != nil {
		opts = append(opts, holdfast.WithSafetyMargin(ms(o.GetSafetyMarginMs())))
	}
	opts = append(opts, holdfast.WithTrustedHosts(o.GetTrustedHosts()...))
	if o.FollowLeader != nil {
		opts = append(opts, holdfast.WithLeaderFollowing(o.GetFollowLeader()))
	}
	if o.GetAuthority() != "" {
		opts = append(opts, holdfast.WithTLS(tlsOf(o)))
	}
	c, err := holdfast.New(append(opts, credentialOptions(o)...)...)
	if err != nil {
		return result(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clients[o.GetClient()], d.callTimeouts[o.GetClient()] = c, ms(o.GetCallTimeoutMs())
	return &pb.Result{}
}

func credentialOptions(o *pb.Open) []holdfast.Option {
	token := holdfast.WithAuthToken(o.GetAuthToken())
	if path := o.GetAuthTokenFile(); path != "" {
		token = holdfast.WithAuthTokenFile(path)
	}
	if path := o.GetAuthCallbackFile(); path != "" {
		token = holdfast.WithAuthTokenFunc(func(context.Context) (string, time.Time, error) { return readToken(path) })
	}
	return []holdfast.Option{token, holdfast.WithTLSFiles(o.GetCaFile(), o.GetCertFile(), o.GetKeyFile())}
}

func readToken(path string) (token string, expiry time.Time, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return "", expiry, err
	}
	var expiryMS int64
	if _, err = fmt.Sscan(string(data), &token, &expiryMS); expiryMS > 0 {
		expiry = time.UnixMilli(expiryMS)
	}
	if token == "hang" {
		time.Sleep(time.Minute)
	}
	return token, expiry, err
}

func tlsOf(o *pb.Open) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(o.GetAuthority()))
	if cert, err := tls.X509KeyPair([]byte(o.GetIdentity()), []byte(o.GetIdentity())); err == nil {
		config.Certificates = []tls.Certificate{cert}
	}
	return config
}

func (d *driver) acquire(ctx context.Context, line string, a *pb.Acquire) *pb.Result {
	c := d.client(a.GetClient())
	ctx, end := d.acquireContext(d.jobContext(ctx, c, a), line, a)
	defer end()
	if a.DeadlineMs != nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ms(a.GetDeadlineMs()))
		defer stop()
	}
	h := &namedHandle{name: a.GetHandle()}
	opts := append(options(a), holdfast.WithOwner(d.owner(c, a)), holdfast.WithParent(d.parent(a)))
	var err error
	switch lock := lockOf(c, a.GetClaims(), a.GetReentrant()); {
	case a.GetCampaign():
		h.election = c.Election(a.GetClaims()[0].GetName(), opts...)
		h.Handle, err = h.election.Campaign(ctx, a.GetMetadata())
	case a.GetTry():
		var ok bool
		h.Handle, ok, err = lock.TryAcquire(ctx, opts...)
		if err == nil && !ok {
			return &pb.Result{Reason: string(holdfast.ErrHeld)}
		}
	default:
		h.Handle, err = lock.Acquire(ctx, opts...)
	}
	if err != nil {
		return result(err)
	}
	d.mu.Lock()
	d.handles[h.name] = h
	if w := d.workers[line]; w != nil {
		w.handles = append(w.handles, h)
	}
	d.mu.Unlock()
	d.watchHandle(h)
	return &pb.Result{Handle: handleToProto(h)}
}

// owner returns the explicit owner that an acquire names, or nil.
func (d *driver) owner(c *holdfast.Client, a *pb.Acquire) *holdfast.Owner {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := [2]string{a.GetClient(), a.GetOwner()}
	if a.GetOwner() != "" && d.owners[key] == nil {
		d.owners[key] = c.NewOwner()
	}
	return d.owners[key]
}

// parent returns the explicit parent that an acquire names, or nil.
func (d *driver) parent(a *pb.Acquire) *holdfast.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	if a.GetParent() == "" {
		return nil
	}
	return d.handles[a.GetParent()].Handle
}

func lockOf(c *holdfast.Client, claims []*pb.Claim, reentrant bool) holdfast.Lockable {
	newLock := c.Lock
	if reentrant {
		newLock = c.ReentrantLock
	}
	var locks []holdfast.Lockable
	for _, claim := range claims {
		if claim.GetTake() > 0 {
			locks = append(locks, c.Semaphore(claim.GetName(), int(claim.GetPermits())).Take(int(claim.GetTake())))
			continue
		}
		mode, _ := holdfast.ParseMode(claim.GetMode())
		locks = append(locks, newLock(claim.GetName()).Mode(mode))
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
	if a.MinHoldMs != nil {
		opts = append(opts, holdfast.WithMinHold(ms(a.GetMinHoldMs())))
	}
	if a.GetNotifyContention() {
		opts = append(opts, holdfast.WithNotifyContention())
	}
	if a.LockDelayMs != nil {
		opts = append(opts, holdfast.WithLockDelay(ms(a.GetLockDelayMs())))
	}
	if a.GetReleaseOwner() {
		opts = append(opts, holdfast.WithDeadlockAction(holdfast.ReleaseOwner))
	}
	if a.GetBackground() {
		opts = append(opts, holdfast.InBackground())
	}
	if a.GetMetadata() != "" {
		opts = append(opts, holdfast.WithMetadata(a.GetMetadata()))
	}
	return opts
}

func (d *driver) release(ctx context.Context, h *namedHandle, r *pb.Release) error {
	d.mu.Lock()
	h.released = true
	d.mu.Unlock()
	if r.DeadlineMs != nil {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ms(r.GetDeadlineMs()))
		defer stop()
	}
	if r.GetResign() {
		return h.election.Resign(ctx)
	}
	return h.Release(ctx)
}

func convert(ctx context.Context, h *namedHandle, c *pb.Convert) error {
	if c.GetMode() == "" {
		return h.Drop(ctx, c.GetName())
	}
	mode, err := holdfast.ParseMode(c.GetMode())
	if err != nil {
		return err
	}
	opts := []holdfast.ConvertOption{holdfast.WithPriority(int(c.GetPriority()))}
	if c.WaitMs != nil {
		opts = append(opts, holdfast.WithWaitLimit(ms(c.GetWaitMs())))
	}
	return h.Convert(ctx, c.GetName(), mode, opts...)
}

// run acquires the claims in order inside Client.Run. In the first attempt it pauses after the
// first lock until the runner sends Proceed, so that a scenario can set up a deadlock.
func (d *driver) run(ctx context.Context, id uint64, a *pb.Run) *pb.Result {
	c := d.client(a.GetClient())
	attempts := uint32(0)
	err := c.Run(ctx, func(ctx context.Context) error {
		attempts++
		for i, claim := range a.GetClaims() {
			h, err := lockOf(c, []*pb.Claim{claim}, false).Acquire(ctx)
			if err != nil {
				return err
			}
			defer h.Release(ctx)
			if i > 0 || attempts > 1 {
				continue
			}
			d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_STEP, Command: id})
			d.mu.Lock()
			step := d.steps[id]
			d.mu.Unlock()
			<-step
		}
		return nil
	})
	r := result(err)
	r.Attempts = attempts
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
		r.Failure.RetryAfterMs = uint32(e.RetryAfter.Milliseconds())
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
		r.Reason = string(holdfast.ErrCancelled)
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

func claimsToProto(claims []holdfast.Claim) []*pb.Claim {
	var out []*pb.Claim
	for _, c := range claims {
		out = append(out, &pb.Claim{Name: c.Name, Mode: c.Mode.Short(), Permits: uint32(c.Permits), Take: uint32(c.Take)})
	}
	return out
}

func formatClaims(claims []holdfast.Claim) string {
	var out []string
	for _, c := range claims {
		out = append(out, c.Name+":"+c.Mode.Short())
	}
	return strings.Join(out, ",")
}

func ms(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
