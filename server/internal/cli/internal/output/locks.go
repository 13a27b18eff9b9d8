package output

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// Party is a holder, waiter or blocker.
type Party interface {
	GetPrincipal() string
	GetSessionMetadata() string
	GetMetadata() string
}

// Who returns " [principal; session metadata; metadata]" without the parts that are empty.
func Who(p Party) string { return Details(p.GetPrincipal(), p.GetSessionMetadata(), p.GetMetadata()) }

// Details returns the descriptions of a client as " [a; b]", or "" if all are empty.
func Details(parts ...string) string {
	who := JoinDetails(parts...)
	if who == "" {
		return ""
	}
	return " [" + Printable(who) + "]"
}

// JoinDetails joins the descriptions of a client, without empty or repeated ones.
func JoinDetails(parts ...string) string {
	return strings.Join(slices.Compact(slices.DeleteFunc(parts, func(s string) bool { return s == "" })), "; ")
}

// Prefix formats a name prefix. The empty one means all locks.
func Prefix(prefix string) string { return Printable(cmp.Or(prefix, "all locks")) }

// GrantRef formats a reference that cmdutil.ParseGrant accepts.
func GrantRef(grant int64, session uint64) string {
	return holdfast.GrantRef{GrantID: grant, SessionID: session}.String()
}

// ModeName returns a mode's abbreviation: X, S, IS, IX or SIX.
func ModeName(m holdfastv1.Mode) string {
	switch m {
	case holdfastv1.Mode_MODE_INTENTION_SHARED:
		return "IS"
	case holdfastv1.Mode_MODE_INTENTION_EXCLUSIVE:
		return "IX"
	case holdfastv1.Mode_MODE_SHARED:
		return "S"
	case holdfastv1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE:
		return "SIX"
	case holdfastv1.Mode_MODE_EXCLUSIVE, holdfastv1.Mode_MODE_UNSPECIFIED:
		return "X"
	default:
		return m.String()
	}
}

// Outcome formats the outcome of an acquire, such as "deadlock victim".
func Outcome(o holdfastv1.Outcome) string { return Enum(o.String(), "OUTCOME_") }

// OwnerName formats an owner as "s7", or as "s7:importer" if it has an owner key.
func OwnerName(session uint64, owner string) string {
	if session == 0 {
		return ""
	}
	if owner == "" {
		return fmt.Sprintf("s%d", session)
	}
	return fmt.Sprintf("s%d:%s", session, owner)
}

// Claims formats claims as "orders/42 X, orders/43 S".
func Claims(claims []*holdfastv1.Claim) string {
	parts := make([]string, len(claims))
	for i, c := range claims {
		parts[i] = Printable(c.GetName()) + " " + Amount(c)
	}
	return strings.Join(parts, ", ")
}

// Blocker describes a holder, waiter or tombstone that blocks a request.
func Blocker(b *holdfastv1.Blocker) string {
	lock := fmt.Sprintf("%s (%s)", Printable(b.GetName()), Amount(b))
	if b.GetName() == redact.Name {
		return lock + ": a lock that you may not read"
	}
	switch b.GetKind() {
	case holdfastv1.BlockerKind_BLOCKER_KIND_TOMBSTONE:
		return fmt.Sprintf("%s: minimum hold or lock delay left by grant %d", lock, b.GetGrantId())
	case holdfastv1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD:
		return GracePeriod(b.GetReason(), b.GetExpiresIn())
	case holdfastv1.BlockerKind_BLOCKER_KIND_DECLARATION:
		return fmt.Sprintf("%s: deferred for the declared job of %s", lock, OwnerName(b.GetSessionId(), Printable(b.GetOwner())))
	case holdfastv1.BlockerKind_BLOCKER_KIND_FREEZE:
		return lock + ": frozen: " + Printable(b.GetReason())
	case holdfastv1.BlockerKind_BLOCKER_KIND_WAITER:
		return fmt.Sprintf("%s: %s is ahead in the queue", lock, OwnerName(b.GetSessionId(), Printable(b.GetOwner())))
	default:
		return fmt.Sprintf("%s: held by %s, grant %d", lock,
			OwnerName(b.GetSessionId(), Printable(b.GetOwner())), b.GetGrantId())
	}
}

// GracePeriod describes the grace period. reason is empty if the server does not report one.
func GracePeriod(reason string, remaining *durationpb.Duration) string {
	return fmt.Sprintf("grace period: %s, so no locks are granted for another %s",
		Printable(cmp.Or(reason, activity.GraceReason(lockcmd.GraceAfterRecovery))), Duration(remaining))
}

// Cycle formats a deadlock as "s1 waits for b (X); s2 waits for a (X)".
func Cycle(c *holdfastv1.Cycle) string {
	parts := make([]string, 0, len(c.GetSteps()))
	for _, s := range c.GetSteps() {
		owner := OwnerName(s.GetSessionId(), Printable(s.GetOwner()))
		if s.GetName() == redact.Name {
			owner = "another owner"
		}
		owner += Details(s.GetPrincipal(), s.GetSessionMetadata())
		parts = append(parts, fmt.Sprintf("%s waits for %s (%s)", owner, Printable(s.GetName()), ModeName(s.GetMode())))
	}
	return strings.Join(parts, "; ")
}

// ClaimsShort formats claims as "a b(S)", omitting the default mode X.
func ClaimsShort(claims []*holdfastv1.Claim) string {
	parts := make([]string, len(claims))
	for i, c := range claims {
		parts[i] = Printable(c.GetName())
		if m := Amount(c); m != "X" {
			parts[i] += "(" + m + ")"
		}
	}
	return strings.Join(parts, " ")
}

// ClaimAmount is a claim, blocker or tombstone.
type ClaimAmount interface {
	GetMode() holdfastv1.Mode
	GetTake() uint32
}

// Amount returns a number of permits, such as "2 permits", or else the name of the mode.
func Amount(c ClaimAmount) string {
	if c.GetTake() == 0 {
		return ModeName(c.GetMode())
	}
	return Pluralize(int(c.GetTake()), "permit")
}

// Slots formats the slots of numbered permits as "0,3".
func Slots[N int | uint32](slots []N) string {
	items := make([]string, len(slots))
	for i, slot := range slots {
		items[i] = fmt.Sprint(slot)
	}
	return strings.Join(items, ",")
}

// Revocation returns ", revoked in 5s" if the grant's release request has a deadline.
func Revocation(g *holdfastv1.Grant, now *holdfastv1.Stamp) string {
	deadline := g.GetReleaseRequested().GetDeadlineMs()
	if deadline == 0 {
		return ""
	}
	return fmt.Sprintf(", revoked in %s", RoundDuration(time.Duration(max(deadline-now.GetTimeMs(), 0))*time.Millisecond))
}
