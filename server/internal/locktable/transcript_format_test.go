package locktable_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

var outcomes = map[locktable.Outcome]string{
	locktable.Done: "done", locktable.Rejected: "rejected", locktable.Granted: "granted",
	locktable.Queued: "queued", locktable.Held: "held", locktable.WaitLimitReached: "wait limit reached",
	locktable.Cancelled: "cancelled", locktable.DeadlockVictim: "deadlock victim",
	locktable.SessionEnded: "session ended", locktable.Revoked: "revoked", locktable.Suspended: "suspended",
}

var rejections = map[locktable.Rejection]string{
	locktable.SessionExpired: "session expired", locktable.SessionNotFound: "session not found",
	locktable.NotHolder: "not holder", locktable.StaleRequest: "stale request",
	locktable.RequestIDReused: "request id reused", locktable.ConversionWaiting: "conversion waiting",
	locktable.LastClaim: "last claim", locktable.NoSuchClaim: "no such claim",
	locktable.PermitsMismatch: "permits mismatch", locktable.ConvertsPermits: "converts permits",
	locktable.QueueFull: "queue full", locktable.QuotaExceeded: "quota exceeded",
	locktable.PermissionDenied: "permission denied", locktable.InvalidEpoch: "invalid epoch",
	locktable.InvalidVersion: "invalid version", locktable.AccessDenied: "access denied",
	locktable.InvalidPolicy: "invalid policy", locktable.RevisionMismatch: "revision mismatch",
	locktable.TokenExists: "token exists", locktable.TokenNotFound: "token not found",
	locktable.TooManyTokens: "too many tokens",
	locktable.Throttled:     "throttled", locktable.QueueTooLarge: "queue too large",
	locktable.PolicyViolated: "policy violated", locktable.NotFrozen: "not frozen", locktable.NoSuchTombstone: "no such tombstone",
	locktable.SelfDeadlock: "self-deadlock",
	locktable.NotServed:    "not served", locktable.WrongIncarnation: "wrong incarnation", locktable.PlacementRefused: "refused",
}

var reasons = map[locktable.EndReason]string{
	locktable.Released: "released", locktable.Closed: "closed", locktable.Abandoned: "abandoned",
	locktable.SessionTTLExpired: "ttl expired", locktable.LeaseExpired: "lease expired",
	locktable.MaxHoldExpired: "max hold expired", locktable.RevokedByOperator: "revoked",
	locktable.SearchLimit:    "search limit",
	locktable.VictimReleased: "victim released", locktable.Restored: "restored", locktable.Moved: "moved",
}

// formatResult formats a command's result as one output line.
func formatResult(c locktable.Command, r locktable.Result) string {
	s := nameOf(outcomes, r.Outcome)
	switch r.Outcome {
	case locktable.Done:
		s = formatDone(c, r)
	case locktable.Granted:
		s += formatGrant(c, r)
	case locktable.Queued:
		s += fmt.Sprintf(" position=%d%s", r.Position, formatBlockers(" behind ", r))
	case locktable.Held, locktable.Suspended:
		s += formatBlockers(" by ", r)
	case locktable.DeadlockVictim:
		s += formatCycle(": ", r.Cycle)
	case locktable.Rejected:
		s += ": " + nameOf(rejections, r.Rejection) + formatLimit(r)
	}
	s += formatCause(r) + formatEnd(r.Ended, r.Detail)
	if r.First != 0 {
		s += fmt.Sprintf(", replayed from entry %d", r.First)
	}
	return s
}

func formatDone(c locktable.Command, r locktable.Result) string {
	switch c.(type) { //nolint:gochecksumtype // other commands print "done"
	case *locktable.OpenSession:
		return fmt.Sprintf("opened s%d for %s until %s", r.Session, formatMillis(r.TTL), formatMillis(r.SessionDeadline))
	case *locktable.SetPolicy:
		return fmt.Sprint("revision ", r.Revision)
	case *locktable.RenewSession:
		return "renewed until " + formatMillis(r.SessionDeadline)
	case *locktable.Renew:
		return "renewed #" + formatToken(int64(r.Grant.ID)) + formatDeadlines(r.Grant)
	case *locktable.Release:
		if r.Grant.Depth > 0 {
			return fmt.Sprintf("released, depth %d is left", r.Grant.Depth)
		}
		return "released"
	}
	return "done"
}

// formatGrant describes a grant, omitting what is obvious from the command.
func formatGrant(c locktable.Command, r locktable.Result) string {
	g := r.Grant
	s := " #" + formatToken(int64(g.ID))
	if int64(g.Token) != int64(g.ID) {
		s += " token=#" + formatToken(int64(g.Token))
	}
	if r.Ended != locktable.NotEnded {
		return s // a replay of a grant that has ended
	}
	acquire, isAcquire := c.(*locktable.Acquire)
	if !isAcquire || !sameClaims(acquire.Claims, g.Claims) {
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

func formatDeadlines(g locktable.GrantInfo) string {
	s := ""
	if g.Deadlines.Lease != 0 {
		s += " lease until " + formatMillis(g.Deadlines.Lease)
	}
	if g.Deadlines.MaxHold != 0 {
		s += " max hold until " + formatMillis(g.Deadlines.MaxHold)
	}
	return s
}

func formatLimit(r locktable.Result) string {
	if q := r.Quota; q.Resource != locktable.NoResource {
		return fmt.Sprintf(" (%d %s per %s)", q.Max, q.Resource, q.Scope)
	}
	if r.First != 0 {
		return "" // replays omit these fields (HF-7.2)
	}
	switch r.Rejection {
	case locktable.PermitsMismatch:
		return fmt.Sprintf(" (%s has %d)", r.Name, r.Limit)
	case locktable.QueueFull:
		return fmt.Sprintf(" (%d wait for %s)", r.Limit, r.Name)
	case locktable.AccessDenied:
		if r.Name != "" {
			return " to " + r.Name
		}
	case locktable.QuotaExceeded, locktable.TooManyTokens:
		return fmt.Sprintf(" (limit %d)", r.Limit)
	case locktable.StaleRequest:
		return fmt.Sprintf(" (floor %d)", r.Floor)
	}
	return ""
}

var violatedFields = map[locktable.CauseCode]string{
	locktable.TTLNotAllowed: "ttl", locktable.LeaseNotAllowed: "lease", locktable.MaxHoldNotAllowed: "max_hold", locktable.MinHoldNotAllowed: "min_hold",
	locktable.UpgradeNotAllowed: "mode",
}

var suspensionCauses = map[locktable.CauseCode]string{
	locktable.SuspendedByFreeze: "freeze", locktable.SuspendedByMove: "move",
	locktable.SuspendedByGracePeriod: "grace period", locktable.SuspendedByTombstone: "tombstone",
}

func formatCause(r locktable.Result) string {
	switch c := r.Cause; {
	case r.Err != nil:
		return fmt.Sprintf(" (%v)", r.Err)
	case r.Rejection == locktable.PolicyViolated:
		return fmt.Sprintf(" (%s %d %d %s)", nameOf(violatedFields, c.Code), c.Numbers[0], c.Numbers[1], c.Names[0])
	case r.Rejection == locktable.SelfDeadlock:
		return fmt.Sprintf(" (%s #%d)", c.Names[0], c.Numbers[0])
	case r.Outcome == locktable.Suspended && c.Numbers[0] != 0:
		return fmt.Sprintf(", cause: %s until %s", nameOf(suspensionCauses, c.Code), time.Duration(c.Numbers[0])*time.Millisecond)
	case r.Outcome == locktable.Suspended:
		return ", cause: " + nameOf(suspensionCauses, c.Code)
	case c != nil:
		return fmt.Sprintf(" %v", *c)
	}
	return ""
}

func formatEnd(reason locktable.EndReason, detail string) string {
	if reason == locktable.NotEnded && detail == "" {
		return ""
	}
	if reason == locktable.NotEnded {
		return " (" + detail + ")"
	}
	s := nameOf(reasons, reason)
	if detail != "" {
		s += ": " + detail
	}
	return " (" + s + ")"
}

func formatBlockers(before string, r locktable.Result) string {
	var all []string
	for _, b := range r.Blockers {
		var s string
		switch b.Kind {
		case locktable.Holder:
			s = fmt.Sprintf("%s (%s %s #%s)", owner(b.Session, b.Owner), b.Name, b.Mode, formatToken(int64(b.Grant)))
		case locktable.Tombstone:
			s = fmt.Sprintf("tombstone (%s %s #%s)", b.Name, b.Mode, formatToken(int64(b.Grant)))
		case locktable.GracePeriod:
			s = fmt.Sprintf("grace period (%s for %s)", b.Name, formatMillis(b.Remaining))
		case locktable.Frozen:
			s = fmt.Sprintf("freeze (%s %s: %s)", b.Name, b.Mode, b.Reason)
			if b.ForMove {
				s = fmt.Sprintf("drain (%s %s)", b.Name, b.Mode)
			}
		case locktable.WaiterAhead:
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

func formatCycle(before string, steps []locktable.CycleStep) string {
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
func formatEvent(e locktable.Event) string {
	sender := request(e.Session, e.Owner, e.Request)
	g := "#" + formatToken(int64(e.Grant.ID))
	switch e.Kind {
	case locktable.EventOutcome:
		s := sender
		if e.Converts != 0 {
			s += " conversion of #" + formatToken(int64(e.Converts))
		}
		s += " " + nameOf(outcomes, e.Outcome)
		if e.Outcome == locktable.Granted {
			s += formatEventGrant(e)
		}
		return s + formatCycle(": ", e.Cycle) + formatCause(locktable.Result{Outcome: e.Outcome, Cause: e.Cause}) + formatEnd(e.Ended, e.Detail)
	case locktable.EventQueued:
		return sender + " queued"
	case locktable.EventGranted, locktable.EventConverted:
		return sender + " granted" + formatEventGrant(e)
	case locktable.EventGrantEnded:
		return fmt.Sprintf("%s of %s ended%s", g, owner(e.Session, e.Owner), formatEnd(e.Ended, e.Detail))
	case locktable.EventReleaseRequested:
		notice := strings.Replace(fmt.Sprintf("%+v", *e.Grant.Notice), " Principal:}", "}", 1)
		return fmt.Sprintf("%s of %s is asked to release %s", g, owner(e.Session, e.Owner), notice)
	case locktable.EventSessionEnded:
		return owner(e.Session, "") + " ended" + formatEnd(e.Ended, e.Detail)
	case locktable.EventDeadlock:
		s := "deadlock" + formatCycle(": ", e.Cycle)
		if e.Victim == (locktable.Index{}) {
			return s + "; resolved by reordering"
		}
		at := slices.IndexFunc(e.Cycle, func(c locktable.CycleStep) bool { return c.Arrival == e.Victim })
		if at < 0 {
			return s + "; victim outside the cycle"
		}
		v := e.Cycle[at]
		return s + "; victim " + request(v.Session, v.Owner, v.Request)
	}
	return fmt.Sprintf("unknown kind %d", e.Kind)
}

func formatEventGrant(e locktable.Event) string {
	s := " #" + formatToken(int64(e.Grant.ID))
	if int64(e.Grant.Token) != int64(e.Grant.ID) {
		s += " token=#" + formatToken(int64(e.Grant.Token))
	}
	if e.Converts != 0 {
		s += " of " + formatClaims(e.Grant.Claims)
	}
	if e.Grant.Depth != 1 {
		s += fmt.Sprintf(" depth=%d", e.Grant.Depth)
	}
	return s + formatDeadlines(e.Grant)
}

func owner(session locktable.SessionID, key string) string {
	if key == "" {
		return fmt.Sprintf("s%d", session)
	}
	return fmt.Sprintf("s%d/%s", session, key)
}

func request(session locktable.SessionID, key string, id uint64) string {
	if id == 0 {
		return owner(session, key)
	}
	return fmt.Sprintf("%s id=%d", owner(session, key), id)
}

func formatClaims(claims []locktable.Claim) string {
	var all []string
	for _, c := range claims {
		if c.Take > 0 {
			all = append(all, fmt.Sprintf("%s %d/%d", c.Name, c.Take, c.Permits))
			continue
		}
		all = append(all, c.Name+" "+c.Mode.String())
	}
	return strings.Join(all, ", ")
}

func sameClaims(a, b []locktable.Claim) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	order := func(a, b locktable.Claim) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(a, order)
	return slices.Equal(a, b) && slices.IsSortedFunc(b, order)
}

func sessionDeadline(r locktable.Result) string {
	if r.SessionDeadline == 0 {
		return fmt.Sprintf(" [s%d has ended]", r.Session)
	}
	return fmt.Sprintf(" [s%d until %s]", r.Session, formatMillis(r.SessionDeadline))
}

// formatToken formats a token as "epoch.counter", or in full if it is below those of epoch 1.
func formatToken(t int64) string {
	epoch, counter := t/1e6-locktable.EpochOrigin, t%1e6
	if epoch <= 0 {
		return fmt.Sprint(t)
	}
	return fmt.Sprintf("%d.%d", epoch, counter)
}

// formatMillis formats a duration without trailing zero units, such as 1m, 1m30s or 250ms.
func formatMillis(ms locktable.Millis) string {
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
