package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func formatSkipped(s *state.TermState) string {
	var ranges [state.MaxSkippedRanges][2]uint64
	for i, r := range s.Skipped {
		ranges[i] = [2]uint64{r.After, r.Last}
	}
	return fmt.Sprint(ranges)
}

// Dump formats the state with one entity per line. The model comparison requires the reference
// model to produce the same text.
func Dump(t locktable.Table) string {
	st := locktable.StateOf(t)
	var b strings.Builder
	g := &st.Globals
	fmt.Fprintf(&b, "T=%d epoch=%d counter=%d last-session=%d version=%d limits=%d,%d,%d\n", g.Time, g.Epoch,
		g.TokenCounter, g.SessionsOpened, g.Version, g.Limits.WaitersPerName, g.Limits.GrantsPerSession,
		g.Limits.SessionsPerPrincipal)
	if g.MemoryFull {
		b.WriteString("memory full\n")
	}
	if st.InGrace() {
		fmt.Fprintf(&b, "grace period until %d\n", g.GraceEnd)
	}
	if g.GraceCause != lockcmd.NoGrace {
		fmt.Fprintf(&b, "grace cause %s\n", g.GraceCause)
	}
	if g.Term != (state.TermState{}) {
		fmt.Fprintf(&b, "term grace=%d guesses=%d skipped=%s\n", g.Term.GracePeriod, g.Term.Guesses, formatSkipped(&g.Term))
	}
	if s := g.Sharding; s.Enabled() {
		fmt.Fprintf(&b, "sharding %s directory=%v attached=%s,%d reconciled=%v\n", s.Name, s.IsDirectory, s.DirectoryID, s.DirectoryEpoch, s.Reconciled)
	}
	for _, p := range t.Placements() {
		fmt.Fprintf(&b, "placement %s %d %s\n", p.Namespace, p.Generation, p.State)
	}
	dumpAuth(st, &b)
	for _, s := range st.SessionsByID() {
		dumpSession(st, &b, s)
	}
	for _, g := range st.GrantsByID() {
		reason, _ := g.EndReason()
		fmt.Fprintf(&b, "grant #%d token=%d %s depth=%d claims=%v lease=%d,%d max-hold=%d delay=%d ending=%d\n",
			g.ID, g.Token(), state.FormatOwner(g.Session().ID, g.Owner.Key), g.Depth, g.NamedClaims(nil), g.Lease, g.LeaseEnd, g.MaxHoldEnd(),
			g.LockDelay, reason)
		if g.WasCached() {
			fmt.Fprintf(&b, "grant #%d cached marked=%v\n", g.ID, g.Cache == state.Marked)
		}
	}
	for _, ts := range st.TombstonesByGrant() {
		fmt.Fprintf(&b, "tombstone #%d in %s claims=%v until=%d passed=%v imposed=%v\n", ts.Grant, ts.Namespace, ts.Claims,
			ts.Deadline, ts.Expired, ts.Imposed)
	}
	for _, ns := range st.NamespacesByName() {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			fmt.Fprintf(&b, "waiter %s in %s %s\n", r.Arrival, ns.Name, dumpRequest(r))
		}
	}
	for _, s := range st.SessionsByID() {
		for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
			if !r.IsQueued() {
				fmt.Fprintf(&b, "decided %s %s outcome=%d ended=%d\n", r.Arrival, state.FormatOwner(s.ID, r.OwnerKey), r.AbortOutcome, r.Ended)
			}
		}
	}
	for _, d := range st.Reports.All() {
		fmt.Fprintf(&b, "deadlock at %s T=%d in %s victim=%s", d.At, d.Time, d.Namespace, d.Victim)
		for _, c := range d.Cycle {
			fmt.Fprintf(&b, " %s:%s:%s", state.FormatOwner(c.Session, c.Owner), c.Name, c.Mode)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func dumpAuth(st *state.State, b *strings.Builder) {
	if st.Policy != nil {
		d := st.Policy.Document
		fmt.Fprintf(b, "policy revision=%d roles=%v quotas=%v audit=%v\n", st.Policy.Revision, d.Roles, d.Quotas, d.Audit)
	}
	for token := range st.Admission.Tokens.All {
		fmt.Fprintf(b, "token %s name=%s by=%q from=%d until=%d\n", token.ID, token.Name, token.CreatedBy, token.CreatedAt, token.ExpiresAt)
	}
	for _, id := range st.Catalog.RevokedTokens() {
		fmt.Fprintf(b, "token %s revoked\n", id)
	}
}

func dumpSession(st *state.State, b *strings.Builder, s *state.Session) {
	fmt.Fprintf(b, "session s%d in %s principal=%q ttl=%d", s.ID, s.Namespace, s.Principal, s.TTL)
	if s.Implicit {
		b.WriteString(" implicit")
	}
	if s.Alive() {
		fmt.Fprintf(b, " deadline=%d", s.Deadline)
	} else {
		fmt.Fprintf(b, " ended=%d at=%d detail=%q", s.Ended, s.EndedAt, s.Detail)
	}
	if !s.Alive() && !s.Implicit {
		b.WriteByte('\n')
		return
	}
	fmt.Fprintf(b, " floor=%d kept=", s.Floor)
	separator := ""
	for a := range st.EachDedupEntry(s) {
		fmt.Fprintf(b, "%s%d", separator, a.Request)
		separator = ","
	}
	b.WriteByte('\n')
}

// DumpLocks lists the holders, tombstones and waiters of every lock, for tests and debugging.
func DumpLocks(t locktable.Table) string {
	var b strings.Builder
	for _, ns := range locktable.StateOf(t).NamespacesByName() {
		if ns.Name != lockcmd.DefaultNamespace && ns.Names.Len() > 0 {
			fmt.Fprintf(&b, "namespace %s\n", ns.Name)
		}
		for l := range ns.Names.Ascend("", "") {
			dumpLock(l, &b)
		}
	}
	return b.String()
}

func dumpLock(l *state.Lock, b *strings.Builder) {
	fmt.Fprintln(b, l.Name)
	var held, tombstones, queue []string
	for h := range l.EachHold() {
		g := l.NS.State.GrantOf(h)
		line := fmt.Sprintf("%s %s #%d", state.FormatOwner(g.Session().ID, g.Owner.Key), h.Mode, g.ID)
		if g.Depth > 1 {
			line += fmt.Sprintf(" x%d", g.Depth)
		}
		for _, parent := range g.Entered {
			line += fmt.Sprintf(" in #%d", parent)
		}
		if g.IsEnding() {
			line += " ending"
		}
		held = append(held, line)
	}
	for h := range l.EachTombstone() {
		for _, c := range h.Claims {
			if c.Name == l.Name {
				tombstones = append(tombstones, fmt.Sprintf("%s #%d", c.Mode, h.Grant))
			}
		}
	}
	for qe := l.First; qe != nil; qe = qe.Next {
		queue = append(queue, state.FormatOwner(qe.Request.Session.ID, qe.Request.OwnerKey)+" "+qe.Mode.String())
	}
	for _, row := range []struct {
		name  string
		items []string
	}{{"held", held}, {"tombstone", tombstones}, {"queue", queue}} {
		if len(row.items) > 0 {
			fmt.Fprintf(b, "  %-6s %s\n", row.name, strings.Join(row.items, ", "))
		}
	}
}

func dumpRequest(r *state.Request) string {
	overtakers := slices.Clone(r.Overtakers)
	slices.SortFunc(overtakers, lockcmd.Index.Compare)
	return fmt.Sprintf("%s id=%d claims=%v converts=%d until=%d prio=%d conversion=%v limit=%v passers=%v groups=%v",
		state.FormatOwner(r.Session.ID, r.OwnerKey), r.ID, r.Named, r.Converts, r.Deadline, r.Priority, r.PureConversion, r.Starved,
		overtakers, r.Groups)
}
