package modelcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// dumpModel formats the model's state in the format of Table.Dump.
func dumpModel(m *model.Table) string {
	var b strings.Builder
	fmt.Fprintf(&b, "T=%d epoch=%d counter=%d last-session=%d version=%d limits=%d,%d,%d\n", m.T, m.Epoch, m.Counter,
		m.LastSession, m.Version, m.Limits.WaitersPerName, m.Limits.GrantsPerSession, m.Limits.SessionsPerPrincipal)
	if m.MemoryFull {
		b.WriteString("memory full\n")
	}
	if m.GraceEnd != 0 {
		fmt.Fprintf(&b, "grace period until %d\n", m.GraceEnd)
	}
	if m.GraceCause != "" {
		fmt.Fprintf(&b, "grace cause %s\n", m.GraceCause)
	}
	if m.Term != (model.Term{}) {
		fmt.Fprintf(&b, "term grace=%d guesses=%d skipped=%v\n", m.Term.GracePeriod, m.Term.Guesses, m.Term.Skipped)
	}
	dumpPlacements(&b, m)
	dumpAuth(&b, m)
	for _, s := range m.Sessions {
		if s.ID == 0 {
			continue
		}
		fmt.Fprintf(&b, "session s%d in %s principal=%q ttl=%d", s.ID, s.Namespace, s.Principal, s.TTL)
		if s.Implicit {
			b.WriteString(" implicit")
		}
		if s.Ended == "" {
			fmt.Fprintf(&b, " deadline=%d", s.Deadline)
		} else {
			fmt.Fprintf(&b, " ended=%d at=%d detail=%q", enumValue(reasons[:], s.Ended), s.EndedAt, s.Detail)
		}
		if s.Ended != "" && !s.Implicit { // the session's deduplication entries are unreachable
			b.WriteByte('\n')
			continue
		}
		var dedupIDs []string
		for _, a := range s.Dedup {
			dedupIDs = append(dedupIDs, fmt.Sprint(a.Request))
		}
		fmt.Fprintf(&b, " floor=%d kept=%s\n", s.Floor, strings.Join(dedupIDs, ","))
	}
	for _, g := range m.Grants {
		fmt.Fprintf(&b, "grant #%d token=%d %s depth=%d claims=%v lease=%d,%d max-hold=%d delay=%d ending=%d\n",
			g.ID, g.Token, formatOwner(g.Owner), g.Depth, sortedClaims(g.Explicit), g.Lease, g.LeaseDeadline, g.MaxHoldDeadline, g.LockDelay,
			enumValue(reasons[:], g.Ending))
		if g.WasMarked {
			fmt.Fprintf(&b, "grant #%d cached marked=%v\n", g.ID, g.Marked)
		}
	}
	for _, g := range m.Tombstones {
		fmt.Fprintf(&b, "tombstone #%d in %s claims=%v until=%d passed=%v imposed=%v\n", g.ID, g.Namespace, sortedClaims(g.Claims),
			g.Until, m.T >= g.Until, g.Imposed)
	}
	queue := slices.Clone(m.Queue)
	slices.SortStableFunc(queue, func(a, b *model.Request) int {
		return strings.Compare(a.Session.Namespace, b.Session.Namespace)
	})
	for _, r := range queue {
		fmt.Fprintf(&b, "waiter %s in %s %s\n", lockcmd.Index(r.Arrival), r.Session.Namespace, formatWaiter(r))
	}
	decided := slices.Clone(m.Decided)
	slices.SortFunc(decided, func(a, b *model.Request) int {
		return cmp.Or(cmp.Compare(a.Session.ID, b.Session.ID), cmp.Compare(a.Arrival.Entry, b.Arrival.Entry),
			cmp.Compare(a.Arrival.Offset, b.Arrival.Offset))
	})
	for _, r := range decided {
		fmt.Fprintf(&b, "decided %s %s\n", lockcmd.Index(r.Arrival), formatOwner(r.Owner))
	}
	for _, d := range m.Deadlocks {
		fmt.Fprintf(&b, "deadlock at %s T=%d in %s victim=%s", lockcmd.Index(d.At), d.Time, d.Namespace,
			lockcmd.Index(d.Victim))
		for _, c := range d.Cycle {
			fmt.Fprintf(&b, " %s:%s:%s", formatOwner(c.Owner), c.Name, lockcmd.Mode(c.Mode))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func dumpAuth(b *strings.Builder, m *model.Table) {
	if m.Revision > 0 {
		fmt.Fprintf(b, "policy revision=%d roles=%v quotas=%v audit=%v\n", m.Revision, m.Policy.Roles, quotasFromModel(m.Policy.Quotas), m.Policy.Audit)
	}
	for _, token := range m.Tokens {
		fmt.Fprintf(b, "token %s name=%s by=%q from=%d until=%d\n", token.ID, token.Name, token.CreatedBy, token.CreatedAt, token.ExpiresAt)
	}
	for _, token := range m.Revoked {
		fmt.Fprintf(b, "token %s revoked\n", token.ID)
	}
}

func formatWaiter(r *model.Request) string {
	var passers []lockcmd.Index
	for p := range r.PassedBy {
		passers = append(passers, lockcmd.Index(p))
	}
	slices.SortFunc(passers, func(a, b lockcmd.Index) int {
		return cmp.Or(cmp.Compare(a.Entry, b.Entry), cmp.Compare(a.Offset, b.Offset))
	})
	converts, explicit := requestedClaims(r)
	return fmt.Sprintf("%s id=%d claims=%v converts=%d until=%d prio=%d conversion=%v limit=%v passers=%v groups=%v",
		formatOwner(r.Owner), r.ID, explicit, converts, r.WaitDeadline, r.Command.Priority, r.PureConversion, r.AtPassLimit, passers,
		r.Command.Groups)
}

// requestedClaims returns the grant that a request converts, or 0, and its explicit claims.
func requestedClaims(r *model.Request) (converts int64, explicit []lockcmd.Claim) {
	if r.Converts != nil {
		return r.Converts.ID, sortedClaims([]model.Claim{{Name: r.ConvertedName(), Mode: r.Command.Mode}})
	}
	return 0, sortedClaims(r.Explicit())
}

func formatOwner(o model.Owner) string {
	if o.Key == "" {
		return fmt.Sprintf("s%d", o.Session)
	}
	return fmt.Sprintf("s%d/%s", o.Session, o.Key)
}

func sortedClaims(claims []model.Claim) (all []lockcmd.Claim) {
	for _, c := range claims {
		all = append(all, lockcmd.Claim{
			Name: c.Name, Mode: lockcmd.Mode(c.Mode), Permits: c.Permits, Take: c.Take, Numbered: c.Numbered, Slots: lockcmd.NewSlots(c.Slots.List()...),
		})
	}
	slices.SortFunc(all, func(a, b lockcmd.Claim) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func enumValue(names []string, name string) int { return slices.Index(names, name) }
