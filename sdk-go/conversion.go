package holdfast

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// convertAll converts every name whose mode is another, or may soon be: an upgrade whose caller has gone is undone.
func (h *Handle) convertAll(ctx context.Context, mode Mode, opts []AcquireOption) error {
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

// convert changes one claim. Conversions of one hold go one after the other: the next begins when
// the outcome of the one before is known, even if its caller has gone.
func (h *Handle) convert(ctx context.Context, name string, mode Mode, drop bool,
	opts []AcquireOption) error {
	hd, s := h.hold, h.hold.s
	if err := h.Check(); err != nil {
		return err
	}
	if !utf8.ValidString(name) {
		return invalidUTF8Error(ReasonInvalidName, "name")
	}
	if ctx.Err() != nil {
		return contextError(ctx, "convert "+name, nil)
	}
	var cfg acquireConfig
	for _, opt := range opts {
		opt(&cfg)
	}
	o := convertOp(hd, name, mode, drop, cfg, wireWait(ctx, &cfg))
	inner := scopeOf(ctx, s.c).handle
	s.lock()
	if inner != nil && inner.hold.s == s { // an inner scope must not wait for its own grants (HF-5.4)
		parents, _ := nesting{handle: inner}.parentsLocked(hd.owner, []Claim{{Name: name}})
		o.convert.Parents = grantRefsOut(parents)
	}
	kept := o.keptLocked()
	mayConvert, loss := hd.conversionsLocked(), hd.lossLocked()
	s.unlock()
	if kept {
		return nil
	}
	var late <-chan time.Time
	if patience := s.c.patience(ctx, &cfg); patience > 0 {
		late = time.After(patience)
	}
	select {
	case <-mayConvert:
	case <-loss.Done():
		return h.Check()
	case <-ctx.Done():
		return contextError(ctx, "convert "+name, nil)
	case <-late:
		return &Error{Reason: ReasonUnavailable, Message: "convert " + name + ": another conversion is under way"}
	}
	s.lock()
	if o.keptLocked() { // another handle has come meanwhile
		mayConvert <- struct{}{}
		s.unlock()
		return nil
	}
	if o.lowers() && o.raises() {
		o.viaSIX, o.after = true, mode
		o.convert.Mode = v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE
	}
	hd.converting, hd.reentered = true, false
	err := s.submitLocked(o, s.c.patience(ctx, &cfg))
	if err == nil && o.lowers() {
		s.lowerLocked(hd.id)
	}
	s.unlock()
	if err != nil {
		return h.Check()
	}
	if err := s.wait(ctx, o); err != nil {
		return err
	}
	if o.lowering != nil {
		// The conversion has succeeded, because SIX covers the new mode. If ctx ends, the lowering continues in the background.
		o.lowering.wait(ctx, s.c.cfg.callTimeout)
	}
	if lost := h.Check(); lost != nil {
		return lost
	}
	if reasonOf(o.err) == ReasonWaitLimitReached && !cfg.hasLimit && ctx.Err() == nil {
		return h.convert(ctx, name, mode, drop, opts) // the longest wait the service allows has passed
	}
	return o.err
}

func convertOp(hd *hold, name string, mode Mode, drop bool, cfg acquireConfig, wait time.Duration) *op {
	req := &v1.ConvertRequest{GrantId: hd.id, Name: name, Mode: modeOut(mode), Drop: drop,
		Wait: durationOut(wait), Priority: cfg.priority,
		OnDeadlock: deadlockActionOut(cfg.onDeadlock)}
	if drop {
		req.Mode = v1.Mode_MODE_UNSPECIFIED
	}
	return &op{kind: opConvert, owner: hd.owner, hold: hd, convert: req,
		label: fmt.Sprintf("%s to %s", name, mode)}
}
