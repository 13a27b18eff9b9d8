package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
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
			Features: []string{"deadline", "election", "pool", "group", "under", "cached", "explain", "run", "fence", "tls", "auth",
				"context", "context-cause", "abandon", "withdraw"}}}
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
		d.proceed(a.Proceed)
		return &pb.Result{}
	case *pb.Command_Work:
		return d.work(ctx, c.GetId())
	case *pb.Command_Proclaim:
		return d.proclaim(ctx, a.Proclaim)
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

func (d *driver) proceed(p *pb.Proceed) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w := d.works[p.GetCommand()]; w != nil {
		w.proceed(p.GetFail())
	}
	select {
	case d.steps[p.GetCommand()] <- struct{}{}: // a nil channel, and thus skipped, for an unknown command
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
		RemainingMs: uint32(h.Remaining().Milliseconds()), AtRisk: atRisk, Ended: h.Context().Err() != nil,
		Slots: convertInts[uint32](h.Slots()), Item: h.item}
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
	c, err := holdfast.New(slices.Concat(opts, credentialOptions(o), d.options)...)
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
	ok := true
	switch lock := lockOf(c, a.GetClaims(), a.GetReentrant()); {
	case a.GetCampaign():
		h.election = c.Election(a.GetClaims()[0].GetName(), opts...)
		h.Handle, err = h.election.Campaign(ctx, a.GetMetadata())
	case len(a.GetItems()) > 0 && a.GetTry():
		h.item, h.Handle, ok, err = d.pool(c, a).TryAcquire(ctx, opts...)
	case len(a.GetItems()) > 0:
		h.item, h.Handle, err = d.pool(c, a).Acquire(ctx, opts...)
	case a.GetTry():
		h.Handle, ok, err = lock.TryAcquire(ctx, opts...)
	default:
		h.Handle, err = lock.Acquire(ctx, opts...)
	}
	if err != nil {
		return result(err)
	}
	if !ok {
		return &pb.Result{Reason: string(holdfast.ErrHeld)}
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

// pool returns the pool that an acquire names, and creates it on first use.
func (d *driver) pool(c *holdfast.Client, a *pb.Acquire) *holdfast.Pool[string] {
	d.mu.Lock()
	defer d.mu.Unlock()
	name := a.GetClaims()[0].GetName()
	key := [2]string{a.GetClient(), name}
	if d.pools[key] == nil {
		d.pools[key] = holdfast.NewPool(c, name, a.GetItems())
	}
	return d.pools[key]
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
			semaphore := c.Semaphore(claim.GetName(), int(claim.GetPermits())).Take(int(claim.GetTake()))
			if claim.GetNumbered() {
				semaphore = semaphore.Numbered(convertInts[int](claim.GetPreferSlots())...)
			}
			locks = append(locks, semaphore)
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
	if a.GetCached() {
		opts = append(opts, holdfast.WithCached())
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

func ms(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
