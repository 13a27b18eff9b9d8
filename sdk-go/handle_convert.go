package holdfast

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// convertAll converts each claim that is not in the given mode. While another conversion is in
// progress, it also converts claims that are already exclusive, because a cancelled upgrade may be
// about to be rolled back.
func (h *Handle) convertAll(ctx context.Context, mode Mode, opts []ConvertOption) error {
	s := h.hold.s
	s.lock()
	claims, converting := h.hold.claims, h.hold.converting
	s.unlock()
	for _, c := range claims {
		if c.Mode == mode && !(converting && mode == Exclusive) {
			continue
		}
		if err := h.convert(ctx, c.Name, mode, false, opts); err != nil {
			return err
		}
	}
	return h.Check()
}

// convert changes the mode of one claim, or drops it. Conversions of a hold are serialized: each
// holds the hold's permit until its outcome is known, even if its caller has stopped waiting.
func (h *Handle) convert(ctx context.Context, name string, mode Mode, drop bool,
	opts []ConvertOption) error {
	hd, s := h.hold, h.hold.s
	if err := h.Check(); err != nil {
		return err
	}
	if !utf8.ValidString(name) {
		return invalidUTF8Error(ErrInvalidName, "name")
	}
	if ctx.Err() != nil {
		return contextError(ctx, "convert "+name, nil)
	}
	cfg := configure(opts, ConvertOption.applyToConvert)
	o := convertOp(hd, name, mode, drop, cfg, serverWaitLimit(ctx, &cfg))
	o.trace = traceContextOf(h.acquireCtx)
	inner, done, timeout := scopeOf(ctx, s.c).handle, ctx.Done(), s.c.responseTimeout(ctx, &cfg)
	s.lock()
	if inner != nil && inner.hold.s == s { // an inner scope must not wait for its own grants (HF-5.4)
		grants := nesting{blocks: []*Handle{inner}}.grantsLocked(hd.owner, []Claim{{Name: name}}, nil)
		o.convert.Parents = grantRefsToProto(mapSlice(grants[:min(len(grants), maxParents)], func(g listedGrant) GrantRef { return g.ref }))
	}
	skip := o.skipDowngradeLocked()
	permit, loss := hd.convertPermitLocked(), hd.lossContextLocked()
	s.unlock()
	if skip {
		return nil
	}
	var timedOut <-chan time.Time
	if timeout > 0 {
		timedOut = time.After(timeout)
	}
	select {
	case <-permit:
	case <-loss.Done():
		return h.Check()
	case <-done:
		return contextError(ctx, "convert "+name, nil)
	case <-timedOut:
		return &Error{Reason: ErrUnavailable, Message: "convert " + name + ": timed out waiting for another conversion"}
	}
	s.lock()
	if o.skipDowngradeLocked() { // another handle re-entered the hold during the wait
		permit <- struct{}{}
		s.unlock()
		return nil
	}
	if o.downgrades() && o.upgrades() {
		o.viaSIX, o.targetMode = true, mode
		o.convert.Mode = v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE
	}
	hd.converting, hd.reentered = true, false
	err := s.submitLocked(o, timeout)
	if err == nil && o.downgrades() {
		s.beginDowngradeLocked(hd.id)
	}
	s.unlock()
	if err != nil {
		return h.Check()
	}
	if err := s.wait(ctx, done, o); err != nil {
		return err
	}
	if o.downgrade != nil {
		// The conversion has succeeded, because SIX covers the new mode. If ctx is done, the
		// downgrade continues in the background.
		o.downgrade.wait(ctx, s.c.cfg.callTimeout)
	}
	if lost := h.Check(); lost != nil {
		return lost
	}
	if reasonOf(o.err).endsWaitLimit() && !cfg.hasLimit && ctx.Err() == nil {
		return h.convert(ctx, name, mode, drop, opts) // the server's 24h limit expired, not the caller's
	}
	return explainSelfDeadlock(o.err, o.label)
}

func convertOp(hd *hold, name string, mode Mode, drop bool, cfg acquireConfig, wait time.Duration) *op {
	req := &v1.ConvertRequest{GrantId: hd.id, Name: name, Mode: modeToProto(mode), Drop: drop,
		Wait: durationToProto(wait), Priority: cfg.priority,
		OnDeadlock: deadlockActionToProto(cfg.onDeadlock)}
	if drop {
		req.Mode = v1.Mode_MODE_UNSPECIFIED
	}
	return &op{kind: opConvert, owner: hd.owner, hold: hd, convert: req,
		label: fmt.Sprintf("%s to %s", name, mode)}
}
