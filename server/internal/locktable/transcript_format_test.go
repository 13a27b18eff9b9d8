package locktable_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var outcomes = map[lockcmd.Outcome]string{
	lockcmd.Done: "done", lockcmd.Rejected: "rejected", lockcmd.Granted: "granted",
	lockcmd.Queued: "queued", lockcmd.Held: "held", lockcmd.WaitLimitReached: "wait limit reached",
	lockcmd.Cancelled: "cancelled", lockcmd.DeadlockVictim: "deadlock victim",
	lockcmd.SessionEnded: "session ended", lockcmd.Revoked: "revoked", lockcmd.Suspended: "suspended",
}

var rejections = map[lockcmd.Rejection]string{
	lockcmd.SessionExpired: "session expired", lockcmd.SessionNotFound: "session not found",
	lockcmd.NotHolder: "not holder", lockcmd.StaleRequest: "stale request",
	lockcmd.RequestIDReused: "request id reused", lockcmd.ConversionWaiting: "conversion waiting",
	lockcmd.LastClaim: "last claim", lockcmd.NoSuchClaim: "no such claim",
	lockcmd.PermitsMismatch: "permits mismatch", lockcmd.ConvertsPermits: "converts permits",
	lockcmd.QueueFull: "queue full", lockcmd.QuotaExceeded: "quota exceeded",
	lockcmd.PermissionDenied: "permission denied", lockcmd.InvalidEpoch: "invalid epoch",
	lockcmd.InvalidVersion: "invalid version", lockcmd.AccessDenied: "access denied",
	lockcmd.InvalidPolicy: "invalid policy", lockcmd.RevisionMismatch: "revision mismatch",
	lockcmd.TokenExists: "token exists", lockcmd.TokenNotFound: "token not found",
	lockcmd.TooManyTokens: "too many tokens",
	lockcmd.Throttled:     "throttled", lockcmd.QueueTooLarge: "queue too large",
	lockcmd.PolicyViolated: "policy violated", lockcmd.NotFrozen: "not frozen", lockcmd.NoSuchTombstone: "no such tombstone",
	lockcmd.SelfDeadlock: "self-deadlock", lockcmd.ParentLost: "parent lost", lockcmd.ForeignCachedGrant: "cached by another session",
	lockcmd.NotServed: "not served", lockcmd.WrongIncarnation: "wrong incarnation", lockcmd.PlacementRefused: "refused",
}

var reasons = map[lockcmd.EndReason]string{
	lockcmd.Released: "released", lockcmd.Closed: "closed", lockcmd.Abandoned: "abandoned",
	lockcmd.SessionTTLExpired: "ttl expired", lockcmd.LeaseExpired: "lease expired",
	lockcmd.MaxHoldExpired: "max hold expired", lockcmd.RevokedByOperator: "revoked",
	lockcmd.SearchLimit:    "search limit",
	lockcmd.VictimReleased: "victim released", lockcmd.Restored: "restored", lockcmd.Moved: "moved",
}

// formatResult formats a command's result as one output line.
func formatResult(c lockcmd.Command, r lockcmd.Result) string {
	s := nameOf(outcomes, r.Outcome)
	switch r.Outcome {
	case lockcmd.Done:
		s = formatDone(c, r)
	case lockcmd.Granted:
		s += formatGrant(c, r)
	case lockcmd.Queued:
		s += fmt.Sprintf(" position=%d%s", r.Position, formatBlockers(" behind ", r))
	case lockcmd.Held, lockcmd.Suspended:
		s += formatBlockers(" by ", r)
	case lockcmd.DeadlockVictim:
		s += formatCycle(": ", r.Cycle)
	case lockcmd.Rejected:
		s += ": " + nameOf(rejections, r.Rejection) + formatLimit(r)
	}
	s += formatCause(r) + formatEnd(r.Ended, r.Detail)
	if r.First != 0 {
		s += fmt.Sprintf(", replayed from entry %d", r.First)
	}
	return s
}

func formatDone(c lockcmd.Command, r lockcmd.Result) string {
	switch c.(type) { //nolint:gochecksumtype // other commands print "done"
	case *lockcmd.OpenSession:
		return fmt.Sprintf("opened s%d for %s until %s", r.Session, formatMillis(r.TTL), formatMillis(r.SessionDeadline))
	case *lockcmd.SetPolicy:
		return fmt.Sprint("revision ", r.Revision)
	case *lockcmd.RenewSession:
		return "renewed until " + formatMillis(r.SessionDeadline)
	case *lockcmd.Renew:
		return "renewed #" + formatToken(int64(r.Grant.ID)) + formatDeadlines(r.Grant)
	case *lockcmd.Release:
		if r.Grant.Depth > 0 {
			return fmt.Sprintf("released, depth %d is left", r.Grant.Depth)
		}
		return "released"
	}
	return "done"
}

// formatGrant describes a grant, omitting what is obvious from the command.
func formatGrant(c lockcmd.Command, r lockcmd.Result) string {
	g := r.Grant
	s := " #" + formatToken(int64(g.ID))
	if int64(g.Token) != int64(g.ID) {
		s += " token=#" + formatToken(int64(g.Token))
	}
	if r.Ended != lockcmd.NotEnded {
		return s // a replay of a grant that has ended
	}
	acquire, isAcquire := c.(*lockcmd.Acquire)
	if !isAcquire || lockcmd.HasNumbered(g.Claims) || !sameClaims(acquire.Claims, g.Claims) {
		s += " of " + formatClaims(g.Claims)
	}
	if isAcquire && acquire.Session == 0 {
		s += fmt.Sprintf(" in s%d", r.Session)
	}
	if g.Depth != 1 {
		s += fmt.Sprintf(" depth=%d", g.Depth)
	}
	return s + formatDeadlines(g)
}

func formatDeadlines(g lockcmd.GrantInfo) string {
	s := ""
	if g.Deadlines.Lease != 0 {
		s += " lease until " + formatMillis(g.Deadlines.Lease)
	}
	if g.Deadlines.MaxHold != 0 {
		s += " max hold until " + formatMillis(g.Deadlines.MaxHold)
	}
	if g.Cached {
		s += " cached"
	} else if g.WasCached {
		s += " was cached"
	}
	return s
}

func formatLimit(r lockcmd.Result) string {
	if q := r.Quota; q.Resource != lockcmd.NoResource {
		return fmt.Sprintf(" (%d %s per %s)", q.Max, q.Resource, q.Scope)
	}
	if r.First != 0 || r.Cause != nil {
		return "" // replays omit these fields (HF-7.2)
	}
	switch r.Rejection {
	case lockcmd.PermitsMismatch:
		return fmt.Sprintf(" (%s has %d)", r.Name, r.Limit)
	case lockcmd.QueueFull:
		return fmt.Sprintf(" (%d wait for %s)", r.Limit, r.Name)
	case lockcmd.AccessDenied:
		if r.Name != "" {
			return " to " + r.Name
		}
	case lockcmd.QuotaExceeded, lockcmd.TooManyTokens:
		return fmt.Sprintf(" (limit %d)", r.Limit)
	case lockcmd.StaleRequest:
		return fmt.Sprintf(" (floor %d)", r.Floor)
	}
	return ""
}

var violatedFields = map[lockcmd.CauseCode]string{
	lockcmd.TTLNotAllowed: "ttl", lockcmd.LeaseNotAllowed: "lease", lockcmd.MaxHoldNotAllowed: "max_hold", lockcmd.MinHoldNotAllowed: "min_hold",
	lockcmd.UpgradeNotAllowed: "mode",
}

var suspensionCauses = map[lockcmd.CauseCode]string{
	lockcmd.SuspendedByFreeze: "freeze", lockcmd.SuspendedByMove: "move",
	lockcmd.SuspendedByGracePeriod: "grace period", lockcmd.SuspendedByTombstone: "tombstone", lockcmd.SuspendedByRecall: "recall",
}

var failures = map[lockcmd.CauseCode]string{
	lockcmd.ParentEnded: " (#%d has ended)", lockcmd.TakeExceedsSize: " (takes more than %d)", lockcmd.SlotsOutOfRange: " (cannot use all %d slots)",
	lockcmd.ListsCachedGrant: " (#%d)",
}

func formatCause(r lockcmd.Result) string {
	switch c := r.Cause; {
	case r.Err != nil:
		return fmt.Sprintf(" (%v)", r.Err)
	case r.Rejection == lockcmd.PolicyViolated:
		return fmt.Sprintf(" (%s %d %d %s)", nameOf(violatedFields, c.Code), c.Numbers[0], c.Numbers[1], c.Names[0])
	case r.Rejection == lockcmd.SelfDeadlock:
		return fmt.Sprintf(" (%s #%d)", c.Names[0], c.Numbers[0])
	case r.Outcome == lockcmd.Suspended && c.Numbers[0] != 0:
		return fmt.Sprintf(", cause: %s until %s", nameOf(suspensionCauses, c.Code), time.Duration(c.Numbers[0])*time.Millisecond)
	case r.Outcome == lockcmd.Suspended:
		return ", cause: " + nameOf(suspensionCauses, c.Code)
	case c != nil && failures[c.Code] != "":
		return fmt.Sprintf(failures[c.Code], c.Numbers[0])
	case c != nil:
		return fmt.Sprintf(" %v", *c)
	}
	return ""
}

func formatEnd(reason lockcmd.EndReason, detail string) string {
	if reason == lockcmd.NotEnded && detail == "" {
		return ""
	}
	if reason == lockcmd.NotEnded {
		return " (" + detail + ")"
	}
	s := nameOf(reasons, reason)
	if detail != "" {
		s += ": " + detail
	}
	return " (" + s + ")"
}

func formatBlockers(before string, r lockcmd.Result) string {
	var all []string
	for _, b := range r.Blockers {
		var s string
		switch b.Kind {
		case lockcmd.Holder:
			s = fmt.Sprintf("%s (%s %s #%s)", owner(b.Session, b.Owner), b.Name, b.Mode, formatToken(int64(b.Grant)))
			if b.Cached {
				s += " cached"
			}
		case lockcmd.Tombstone:
			s = fmt.Sprintf("tombstone (%s %s #%s)", b.Name, b.Mode, formatToken(int64(b.Grant)))
		case lockcmd.GracePeriod:
			s = fmt.Sprintf("grace period (%s for %s)", b.Name, formatMillis(b.Remaining))
		case lockcmd.Frozen:
			s = fmt.Sprintf("freeze (%s %s: %s)", b.Name, b.Mode, b.Reason)
			if b.ForMove {
				s = fmt.Sprintf("drain (%s %s)", b.Name, b.Mode)
			}
		case lockcmd.WaiterAhead:
			s = fmt.Sprintf("%s (%s %s waiting)", request(b.Session, b.Owner, b.Request), b.Name, b.Mode)
		}
		if b.Take > 0 {
			s = strings.Replace(s, " IX ", fmt.Sprintf(" take=%d ", b.Take), 1)
		}
		all = append(all, s)
	}
	if more := r.BlockersTotal - len(r.Blockers); more != 0 {
		all = append(all, fmt.Sprintf("%d more", more))
	}
	if all == nil {
		return ""
	}
	return before + strings.Join(all, ", ")
}

func formatCycle(before string, steps []lockcmd.CycleStep) string {
	var all []string
	for _, c := range steps {
		all = append(all, fmt.Sprintf("%s waits for %s %s", request(c.Session, c.Owner, c.Request), c.Name, c.Mode))
	}
	if all == nil {
		return ""
	}
	return before + strings.Join(all, ", ")
}

// formatEvent formats an event as one output line.
func formatEvent(e lockcmd.Event) string {
	sender := request(e.Session, e.Owner, e.Request)
	g := "#" + formatToken(int64(e.Grant.ID))
	switch e.Kind {
	case lockcmd.EventOutcome:
		s := sender
		if e.Converts != 0 {
			s += " conversion of #" + formatToken(int64(e.Converts))
		}
		s += " " + nameOf(outcomes, e.Outcome)
		if e.Outcome == lockcmd.Granted {
			s += formatEventGrant(e)
		}
		return s + formatCycle(": ", e.Cycle) + formatCause(lockcmd.Result{Outcome: e.Outcome, Cause: e.Cause}) + formatEnd(e.Ended, e.Detail)
	case lockcmd.EventQueued:
		return sender + " queued"
	case lockcmd.EventGranted, lockcmd.EventConverted:
		return sender + " granted" + formatEventGrant(e)
	case lockcmd.EventGrantEnded:
		return fmt.Sprintf("%s of %s ended%s", g, owner(e.Session, e.Owner), formatEnd(e.Ended, e.Detail))
	case lockcmd.EventReleaseRequested:
		notice := strings.Replace(fmt.Sprintf("%+v", *e.Grant.Notice), " Principal:}", "}", 1)
		return fmt.Sprintf("%s of %s is asked to release %s", g, owner(e.Session, e.Owner), notice)
	case lockcmd.EventMetadataChanged:
		return fmt.Sprintf("%s of %s has the metadata %q instead of %q", g, owner(e.Session, e.Owner), e.Metadata, e.Before.Metadata)
	case lockcmd.EventSessionEnded:
		return owner(e.Session, "") + " ended" + formatEnd(e.Ended, e.Detail)
	case lockcmd.EventDeadlock:
		s := "deadlock" + formatCycle(": ", e.Cycle)
		if e.Victim == (lockcmd.Index{}) {
			return s + "; resolved by reordering"
		}
		at := slices.IndexFunc(e.Cycle, func(c lockcmd.CycleStep) bool { return c.Arrival == e.Victim })
		if at < 0 {
			return s + "; victim outside the cycle"
		}
		v := e.Cycle[at]
		return s + "; victim " + request(v.Session, v.Owner, v.Request)
	}
	return fmt.Sprintf("unknown kind %d", e.Kind)
}

func formatEventGrant(e lockcmd.Event) string {
	s := " #" + formatToken(int64(e.Grant.ID))
	if int64(e.Grant.Token) != int64(e.Grant.ID) {
		s += " token=#" + formatToken(int64(e.Grant.Token))
	}
	if e.Converts != 0 || lockcmd.HasNumbered(e.Claims) {
		s += " of " + formatClaims(e.Grant.Claims)
	}
	if e.Grant.Depth != 1 {
		s += fmt.Sprintf(" depth=%d", e.Grant.Depth)
	}
	return s + formatDeadlines(e.Grant)
}

func owner(session lockcmd.SessionID, key string) string {
	if key == "" {
		return fmt.Sprintf("s%d", session)
	}
	return fmt.Sprintf("s%d/%s", session, key)
}

func request(session lockcmd.SessionID, key string, id uint64) string {
	if id == 0 {
		return owner(session, key)
	}
	return fmt.Sprintf("%s id=%d", owner(session, key), id)
}

func formatClaims(claims []lockcmd.Claim) string {
	var all []string
	for _, c := range claims {
		if c.Take > 0 {
			all = append(all, strings.Replace(c.String(), ":", " ", 1))
			continue
		}
		all = append(all, c.Name+" "+c.Mode.String())
	}
	return strings.Join(all, ", ")
}

func sameClaims(a, b []lockcmd.Claim) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	order := func(a, b lockcmd.Claim) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(a, order)
	return slices.Equal(a, b) && slices.IsSortedFunc(b, order)
}

func sessionDeadline(r lockcmd.Result) string {
	if r.SessionDeadline == 0 {
		return fmt.Sprintf(" [s%d has ended]", r.Session)
	}
	return fmt.Sprintf(" [s%d until %s]", r.Session, formatMillis(r.SessionDeadline))
}

// formatToken formats a token as "epoch.counter", or in full if it is below those of epoch 1.
func formatToken(t int64) string {
	epoch, counter := t/1e6-lockcmd.EpochOrigin, t%1e6
	if epoch <= 0 {
		return fmt.Sprint(t)
	}
	return fmt.Sprintf("%d.%d", epoch, counter)
}

// formatMillis formats a duration without trailing zero units, such as 1m, 1m30s or 250ms.
func formatMillis(ms lockcmd.Millis) string {
	s := (time.Duration(ms) * time.Millisecond).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(s, zero) {
			s = s[:len(s)-2]
		}
	}
	return s
}

func nameOf[K comparable](names map[K]string, key K) string {
	if w, ok := names[key]; ok {
		return w
	}
	return fmt.Sprintf("%T(%v)", key, key)
}
