package tablefuzz

import (
	"reflect"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// prediction is the result of Classify for a command that is about to be applied (HF-16.4).
type prediction struct {
	view.Classification
	command  lockcmd.Command
	access   *policy.Access
	sessions []*session      // known before the command
	claims   []lockcmd.Claim // of the grant that the command names
}

// predict classifies the first command of an entry. It returns nil unless a client sent that command and
// it will meet the table's current state, with no expiry, eviction or backlog work in between.
func (w *world) predict(proposals []proposal, batch lockcmd.Batch) *prediction {
	if len(proposals) == 0 || proposals[0].call == nil || len(proposals[0].commands) == 0 ||
		w.backlog || batch.Stamp > w.table.Time() || w.tuning.RetainedSessions < lockcmd.DefaultTuning.RetainedSessions {
		return nil
	}
	p := &prediction{command: batch.Commands[0], sessions: w.sessions}
	p.access = w.table.AdmissionState().Policy.For(p.command.Sender())
	p.Classification = view.Classify(w.table, p.command, p.access)
	p.claims = view.ClaimsOf(w.table, p.command.Subject().Session, p.command.Subject().Grant)
	return p
}

// check compares the prediction with what the command did.
func (p *prediction) check(effects *lockcmd.Effects) {
	r := &effects.Results[0]
	if r.Rejection == lockcmd.Throttled || r.Rejection == lockcmd.NotServed || r.Rejection == lockcmd.InvalidVersion {
		return // the command was not examined
	}
	if want := p.classesOf(r, effects.Events); !slices.Contains(want, p.Class) {
		failf("Classify returned class %d for %s, but the result %s needs one of %v", p.Class, describe(p.command), describe(r), want)
	}
	isTenant := p.Class != view.ClassDenied && p.Class != view.ClassAdmin
	if isTenant && r.Namespace != "" && p.Namespace != r.Namespace {
		failf("Classify charges %s to namespace %q, but the result is %s", describe(p.command), p.Namespace, describe(r))
	}
	if _, ok := p.command.(*lockcmd.Release); ok && p.Class == view.ClassCleanup && p.Repeats != int(r.Grant.Depth) {
		failf("Classify allows %d further releases, but the result is %s", p.Repeats, describe(r))
	}
}

// classesOf derives the acceptable classes from the command's result.
func (p *prediction) classesOf(r *lockcmd.Result, events []lockcmd.Event) []view.Class {
	class := p.classOf(r, events)
	classes := []view.Class{class}
	// A sender who has lost access pays for whatever has no effect.
	acquire, isAcquire := p.command.(*lockcmd.Acquire)
	lostAccess := !p.access.AllowsAny(policy.Lock, r.Namespace, "") || isAcquire && acquire.DeniedClaim(p.access, r.Namespace).Name != ""
	if lostAccess && (class == view.ClassRedundant || class == view.ClassRetry) {
		classes = append(classes, view.ClassDenied)
	}
	// A renewal that needs access to the grant's claims is charged as a denial without it, even if it is a retry.
	isDenied := func(c lockcmd.Claim) bool { return !p.access.Allows(policy.Lock, r.Namespace, c.Name) }
	renew, isRenew := p.command.(*lockcmd.Renew)
	needsAccess := isRenew && (renew.SetMetadata || renew.MinHold > 0)
	if needsAccess && (p.isRetry(r) || r.Rejection == lockcmd.StaleRequest) && slices.ContainsFunc(p.claims, isDenied) {
		classes = append(classes, view.ClassDenied)
	}
	// A command that acknowledges its own ID is stale, but looks like a retry until it is applied.
	if r.Rejection == lockcmd.StaleRequest && acknowledgesItself(p.command) {
		classes = append(classes, view.ClassRetry)
	}
	// Whatever reuses the ID of a denied request is charged as a denial.
	if r.Rejection == lockcmd.RequestIDReused {
		classes = append(classes, view.ClassDenied)
	}
	return classes
}

func acknowledgesItself(command lockcmd.Command) bool {
	acked := reflect.ValueOf(command).Elem().FieldByName("Acked")
	return acked.IsValid() && acked.Uint() >= command.Subject().Request
}

func (p *prediction) classOf(r *lockcmd.Result, events []lockcmd.Event) view.Class {
	rejectedAs := func(reasons ...lockcmd.Rejection) bool { return slices.Contains(reasons, r.Rejection) }
	switch p.command.(type) { //nolint:gochecksumtype // the other commands are classified below
	case *lockcmd.RecordAction:
		return view.ClassAdmin
	case *lockcmd.SetPolicy, *lockcmd.CreateToken, *lockcmd.RevokeToken, *lockcmd.EndGrace:
		return classIf(rejectedAs(lockcmd.AccessDenied), view.ClassDenied, view.ClassAdmin)
	case *lockcmd.RevokeGrant, *lockcmd.RevokeSession:
		return classIf(r.Outcome == lockcmd.Done, view.ClassCleanup, view.ClassDenied)
	case *lockcmd.Freeze, *lockcmd.Thaw, *lockcmd.RequestRelease, *lockcmd.ClearTombstone:
		if p.access.AllowsCluster(policy.Admin) {
			return view.ClassAdmin
		}
		return classIf(rejectedAs(lockcmd.AccessDenied, lockcmd.NotHolder, lockcmd.NoSuchTombstone), view.ClassDenied, view.ClassWork)
	}
	_, isRenew := p.command.(*lockcmd.Renew)
	inEndedSession := p.command.Subject().Session != 0 && r.SessionDeadline == 0
	switch {
	case isRenew && (p.isRetry(r) || rejectedAs(lockcmd.StaleRequest)):
		return classIf(p.claims != nil, view.ClassRenewal, view.ClassRedundant) // the request ID does not matter
	case rejectedAs(lockcmd.AccessDenied, lockcmd.PermissionDenied, lockcmd.SessionNotFound):
		return view.ClassDenied
	case p.isRetry(r):
		return classIf(inEndedSession && r.First != 0, view.ClassRedundant, view.ClassRetry)
	case rejectedAs(lockcmd.SessionExpired, lockcmd.StaleRequest, lockcmd.NotHolder):
		return view.ClassRedundant
	}
	switch c := p.command.(type) { //nolint:gochecksumtype // the other commands are work
	case *lockcmd.RenewSession, *lockcmd.Renew:
		return view.ClassRenewal
	case *lockcmd.CloseSession, *lockcmd.Release:
		return view.ClassCleanup
	case *lockcmd.Cancel:
		endedWait := slices.ContainsFunc(events, func(e lockcmd.Event) bool { return e.Kind == lockcmd.EventOutcome && e.At == r.At })
		return classIf(endedWait, view.ClassCleanup, view.ClassRedundant)
	case *lockcmd.Convert:
		return p.classOfConversion(c, r)
	}
	return view.ClassWork
}

func (p *prediction) classOfConversion(c *lockcmd.Convert, r *lockcmd.Result) view.Class {
	i := slices.IndexFunc(p.claims, func(held lockcmd.Claim) bool { return held.Name == c.Name || c.Name == "" && len(p.claims) == 1 })
	switch {
	case i < 0:
		return view.ClassRedundant
	case !p.claims[i].Mode.Covers(c.Mode): // an upgrade is charged even if it is rejected
		isDenied := r.Outcome == lockcmd.Rejected && !p.access.Allows(policy.Lock, r.Namespace, p.claims[i].Name)
		return classIf(isDenied, view.ClassDenied, view.ClassWork)
	case r.Outcome == lockcmd.Rejected || p.claims[i].Mode == c.Mode:
		return view.ClassRedundant
	}
	return view.ClassCleanup
}

// isRetry reports whether the table recognized the command's request ID or nonce.
func (p *prediction) isRetry(r *lockcmd.Result) bool {
	foundByNonce := p.command.Subject().Session == 0 && slices.ContainsFunc(p.sessions, func(s *session) bool { return s.id == r.Session })
	return foundByNonce || r.First != 0 || r.Rejection == lockcmd.RequestIDReused || r.Outcome == lockcmd.Queued && r.Arrival != r.At
}

func classIf(condition bool, then, otherwise view.Class) view.Class {
	if condition {
		return then
	}
	return otherwise
}
