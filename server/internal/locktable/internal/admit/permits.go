package admit

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// ResolvePermits returns a copy of the claims in which every claim for permits has the size of its semaphore, or
// a rejection if a claim does not fit that size (HF-27.2, HF-27.11).
func ResolvePermits(st *state.State, ns *state.Namespace, named []lockcmd.Claim) ([]lockcmd.Claim, *Rejection) {
	named = slices.Clone(named)
	for i, c := range named {
		if !c.TakesPermits() {
			continue
		}
		size, no := sizeFor(st, ns, c)
		if no != nil {
			return nil, no
		}
		named[i].Permits = size
		// A request that is granted on arrival cannot fail any more, so its slots are checked here.
		if s := semaphoreOf(ns, c.Name); c.Numbered && c.Permits < size && s != nil && s.Fits(c.Take) {
			if _, cause := chooseSlots(ns, named[i], c.Permits); cause != nil {
				return nil, because(lockcmd.PermitsMismatch, cause)
			}
		}
	}
	return named, nil
}

func sizeFor(st *state.State, ns *state.Namespace, c lockcmd.Claim) (uint32, *Rejection) {
	if size := st.Admission.Policy.Resize(ns.Name, c.Name); size != 0 {
		if c.Take > size {
			return 0, because(lockcmd.PermitsMismatch, lockcmd.NewCause(lockcmd.TakeExceedsSize, "", int64(size)))
		}
		return size, nil
	}
	size := cmp.Or(st.Admission.Policy.Lock(ns.Name, c.Name).Permits, c.Permits)
	if s := semaphoreOf(ns, c.Name); size != 0 && s != nil {
		size = s.Permits
	}
	if c.Take > size || c.Permits != 0 && c.Permits != size {
		return 0, &Rejection{Reason: lockcmd.PermitsMismatch, Name: c.Name, Limit: size}
	}
	return size, nil
}

// semaphoreOf returns nil unless the semaphore is in use.
func semaphoreOf(ns *state.Namespace, name string) *state.Semaphore {
	if l := ns.Find(name); l != nil {
		return l.Semaphore
	}
	return nil
}

// SlotLimits returns Request.SlotLimits for the sorted claims of a command.
func SlotLimits(requested []lockcmd.Claim) (limits []uint32) {
	if !lockcmd.HasNumbered(requested) {
		return nil
	}
	for _, c := range requested {
		limits = append(limits, c.Permits)
	}
	return limits
}

// AssignSlots returns a copy of the claims of a grantable request, in which the numbered ones have their slots
// instead of their preferences. If there are too few below one of the limits, it returns the cause (HF-27.10).
func AssignSlots(ns *state.Namespace, named []lockcmd.Claim, limits []uint32) (_ []lockcmd.Claim, cause *lockcmd.Cause) {
	named = slices.Clone(named)
	for i, c := range named {
		if c.Numbered {
			named[i].Slots, cause = chooseSlots(ns, c, limits[i])
			if cause != nil {
				return nil, cause
			}
		}
	}
	return named, nil
}

// chooseSlots requires that the claim has the size of its semaphore. limit is 0 if the request named no number.
func chooseSlots(ns *state.Namespace, c lockcmd.Claim, limit uint32) (lockcmd.Slots, *lockcmd.Cause) {
	taken := &state.SlotSet{}
	if s := semaphoreOf(ns, c.Name); s != nil {
		taken = &s.Slots
	}
	ns.State.Meter.Add(state.EntrySteps * (int(c.Take) + c.Slots.Len()))
	slots, ok := taken.Choose(c, min(c.Permits, cmp.Or(limit, c.Permits)))
	if !ok {
		return "", lockcmd.NewCause(lockcmd.SlotsOutOfRange, "", int64(c.Permits))
	}
	return slots, nil
}
