package session

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// Conversion changes the mode of one claim of a grant, or drops the claim.
type Conversion struct {
	Name  string
	Mode  v1.Mode // ignored with Drop
	Drop  bool
	Label string // for error messages
}

// Convert makes a conversion (HF-5.2). Conversions of a hold are serialized: each holds the hold's permit until its
// outcome is known, even if its caller has stopped waiting. trace may be nil.
func (r *Reference) Convert(ctx context.Context, c Conversion, opts *Options, trace *Trace) error {
	if err := r.retire(); err != nil || r.sharesCachedGrant() {
		return err
	}
	var recall recallRetry
	for {
		err := r.convertOnce(ctx, c, opts, trace)
		if opts, err = recall.next(ctx, opts, err); opts == nil {
			return err
		}
	}
}

func (r *Reference) convertOnce(ctx context.Context, c Conversion, opts *Options, trace *Trace) error {
	hd, s := r.hold, r.hold.s
	o := convertOp(hd, c, opts, opts.ServerWaitLimit(ctx))
	o.trace = trace
	done, timeout := ctx.Done(), opts.ResponseTimeout(ctx, s.cfg.CallTimeout)
	s.lock()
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
		return r.Check()
	case <-done:
		return &Interrupted{Label: "convert " + c.Name}
	case <-timedOut:
		return &apierror.Error{Reason: apierror.Unavailable, Message: "convert " + c.Name + ": timed out waiting for another conversion"}
	}
	s.lock()
	if o.skipDowngradeLocked() { // another handle re-entered the hold during the wait
		permit <- struct{}{}
		s.unlock()
		return nil
	}
	if o.downgrades() && o.upgrades() {
		o.viaSIX, o.targetMode = true, c.Mode
		o.convert.Mode = v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE
	}
	hd.converting, hd.reentered = true, false
	err := s.submitLocked(o, timeout)
	if err == nil && o.downgrades() {
		s.beginDowngradeLocked(hd.id)
	}
	s.unlock()
	if err != nil {
		return r.Check()
	}
	if err := s.wait(done, o); err != nil {
		return err
	}
	if o.downgrade != nil {
		// The conversion has succeeded, because SIX covers the new mode. If ctx is done, the
		// downgrade continues in the background.
		o.downgrade.wait(ctx, s.cfg.CallTimeout)
	}
	if lost := r.Check(); lost != nil {
		return lost
	}
	return o.err
}

func convertOp(hd *hold, c Conversion, opts *Options, wait time.Duration) *op {
	req := &v1.ConvertRequest{GrantId: hd.id, Name: c.Name, Mode: c.Mode, Drop: c.Drop, Wait: durationToProto(wait),
		Priority: opts.Priority, OnDeadlock: opts.OnDeadlock, Parents: grantRefsToProto(opts.Parents)}
	if c.Drop {
		req.Mode = v1.Mode_MODE_UNSPECIFIED
	}
	return &op{kind: opConvert, owner: hd.owner, hold: hd, convert: req, label: c.Label}
}
