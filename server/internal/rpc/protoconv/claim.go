package protoconv

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// claimFields are the fields that a Claim shares with an AcquireRequest for one name.
type claimFields interface {
	GetName() string
	GetMode() v1.Mode
	GetPermits() uint32
	GetTake() uint32
	GetNumbered() bool
	GetSlots() []uint32
}

// parseClaim validates a claim and stores it in out.
func (p fieldPath) parseClaim(in claimFields, out *lockcmd.Claim) *v1.Error {
	mode, err := p.parseMode(in.GetMode())
	*out = lockcmd.Claim{Name: in.GetName(), Mode: mode, Permits: in.GetPermits(), Take: in.GetTake()}
	if err := cmp.Or(p.checkName("name", out.Name), err); err != nil {
		return err
	}
	if err := p.parseNumbering(in, out); err != nil || out.Permits == 0 && out.Take == 0 {
		return err
	}
	switch limit := cmp.Or(out.Permits, policy.MaxPermits); {
	case out.Permits > policy.MaxPermits:
		return p.invalid("permits", fmt.Sprint(out.Permits), fmt.Sprintf("from 1 to %d", policy.MaxPermits))
	case out.Take > limit:
		return p.invalid("take", fmt.Sprintf("%d exceeds the number of permits", out.Take), fmt.Sprintf("from 1 to %d", limit))
	case in.GetMode() != v1.Mode_MODE_UNSPECIFIED && mode != lockcmd.IX:
		return apierror.ForField(apierror.InvalidMode, p.join("mode"), "cannot be combined with permits", "leave it unset")
	}
	out.Mode, out.Take = lockcmd.IX, max(out.Take, 1)
	return nil
}

// parseNumbering validates the fields of a numbered claim and stores them in out (HF-27.10). A declaration
// only counts permits, so it ignores them.
func (p fieldPath) parseNumbering(in claimFields, out *lockcmd.Claim) *v1.Error {
	switch slots := in.GetSlots(); {
	case p.inDeclaration || !in.GetNumbered() && len(slots) == 0:
	case !in.GetNumbered():
		return p.invalid("slots", "requires numbered", "")
	case out.Permits == 0 && out.Take == 0:
		return p.invalid("numbered", "requires permits or take", "")
	case out.Take > lockcmd.MaxSlots:
		return p.invalid("take", fmt.Sprintf("%d numbered permits", out.Take), fmt.Sprintf("at most %d", lockcmd.MaxSlots))
	case len(slots) > lockcmd.MaxSlots:
		return p.invalid("slots", fmt.Sprintf("%d slots", len(slots)), fmt.Sprintf("at most %d", lockcmd.MaxSlots))
	case len(slots) > 0 && slices.Max(slots) >= policy.MaxPermits:
		return p.invalid("slots", fmt.Sprintf("slot %d", slices.Max(slots)), fmt.Sprintf("from 0 to %d", policy.MaxPermits-1))
	default:
		out.Numbered, out.Slots = true, lockcmd.NewSlots(slots...)
	}
	return nil
}

// checkNumbered limits the slots of a request, because its result is never trimmed of them (HF-16.10).
func (p fieldPath) checkNumbered(claims []lockcmd.Claim) *v1.Error {
	var take uint32
	for i := range claims {
		if claims[i].Numbered {
			take += claims[i].Take
		}
	}
	if take > lockcmd.MaxSlots {
		return p.invalid("claims", fmt.Sprintf("%d numbered permits", take), fmt.Sprintf("at most %d in a request", lockcmd.MaxSlots))
	}
	return nil
}

// permitsMismatchError describes a claim that does not fit the size of its semaphore (HF-27.2).
func permitsMismatchError(a Applied) *v1.Error {
	if a.Cause != nil {
		return causeError(a.Cause)
	}
	var claim lockcmd.Claim
	if acquire, ok := a.Command.(*lockcmd.Acquire); ok {
		for _, c := range acquire.Claims {
			if c.Name == a.Name {
				claim = c
			}
		}
	}
	detail := apierror.New(apierror.PermitsMismatch, a.Name, a.Limit, claim.Permits)
	detail.Field = "permits"
	switch {
	case a.First != 0: // A replay has neither the name nor the size (HF-7.2).
		detail.Message = fmt.Sprintf("the number of permits did not match when this request was first applied, at index %d", a.First)
	case a.Limit == 0:
		detail.Message = "neither the request nor the policy sets the number of permits of " + a.Name
		detail.Hint = "set permits in the request, or in a lock policy for this name"
	case claim.Permits != 0:
		detail.Limit = fmt.Sprintf("exactly %d", a.Limit)
	default:
		detail.Message = fmt.Sprintf("%s has %d permits, but the request takes %d", a.Name, a.Limit, claim.Take)
		detail.Field, detail.Limit, detail.Hint = "take", fmt.Sprintf("from 1 to %d", a.Limit), "take fewer permits"
	}
	return detail
}
