package locktable

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// formatOwner formats an owner as "s1" or "s1/key".
func formatOwner(s lockcmd.SessionID, key string) string {
	if key == "" {
		return fmt.Sprintf("s%d", s)
	}
	return fmt.Sprintf("s%d/%s", s, key)
}

// String lists the holders, tombstones and waiters of every lock, for tests and debugging.
func (t *Table) String() string {
	var b strings.Builder
	for _, ns := range t.namespacesByName() {
		if ns.name != lockcmd.DefaultNamespace && ns.names.len() > 0 {
			fmt.Fprintf(&b, "namespace %s\n", ns.name)
		}
		for l := range ns.names.ascend("", "") {
			l.print(&b)
		}
	}
	return b.String()
}

func (l *lock) print(b *strings.Builder) {
	fmt.Fprintln(b, l.name)
	var held, tombstones, queue []string
	for h := range l.eachHold() {
		g := l.ns.t.grantOf(h)
		line := fmt.Sprintf("%s %s #%d", formatOwner(g.session().id, g.owner.key), h.mode, g.id)
		if g.depth > 1 {
			line += fmt.Sprintf(" x%d", g.depth)
		}
		for _, parent := range g.entered {
			line += fmt.Sprintf(" in #%d", parent)
		}
		if g.isEnding() {
			line += " ending"
		}
		held = append(held, line)
	}
	for h := range l.eachTombstone() {
		for _, c := range h.claims {
			if c.Name == l.name {
				tombstones = append(tombstones, fmt.Sprintf("%s #%d", c.Mode, h.grant))
			}
		}
	}
	for qe := l.first; qe != nil; qe = qe.next {
		queue = append(queue, formatOwner(qe.request.session.id, qe.request.ownerKey)+" "+qe.mode.String())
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

func (s *termState) formatSkipped() string {
	var ranges [maxSkippedRanges][2]uint64
	for i, r := range s.skipped {
		ranges[i] = [2]uint64{r.after, r.last}
	}
	return fmt.Sprint(ranges)
}

// Dump formats the state with one entity per line. The model comparison requires the reference
// model to produce the same text.
func (t *Table) Dump() string {
	var b strings.Builder
	g := &t.globals
	fmt.Fprintf(&b, "T=%d epoch=%d counter=%d last-session=%d version=%d limits=%d,%d,%d\n", g.time, g.epoch,
		g.tokenCounter, g.sessionsOpened, g.version, g.limits.WaitersPerName, g.limits.GrantsPerSession,
		g.limits.SessionsPerPrincipal)
	if g.memoryFull {
		b.WriteString("memory full\n")
	}
	if t.inGrace() {
		fmt.Fprintf(&b, "grace period until %d\n", g.graceEnd)
	}
	if g.graceCause != lockcmd.NoGrace {
		fmt.Fprintf(&b, "grace cause %s\n", g.graceCause)
	}
	if g.term != (termState{}) {
		fmt.Fprintf(&b, "term grace=%d guesses=%d skipped=%s\n", g.term.gracePeriod, g.term.guesses, g.term.formatSkipped())
	}
	if s := g.sharding; s.Enabled() {
		fmt.Fprintf(&b, "sharding %s directory=%v attached=%s,%d reconciled=%v\n", s.Name, s.IsDirectory, s.DirectoryID, s.DirectoryEpoch, s.Reconciled)
	}
	for _, p := range t.Placements() {
		fmt.Fprintf(&b, "placement %s %d %s\n", p.Namespace, p.Generation, p.State)
	}
	t.dumpAuth(&b)
	for _, s := range t.sessionsByID() {
		t.dumpSession(&b, s)
	}
	for _, g := range t.grantsByID() {
		reason, _ := g.endReason()
		fmt.Fprintf(&b, "grant #%d token=%d %s depth=%d claims=%v lease=%d,%d max-hold=%d delay=%d ending=%d\n",
			g.id, g.token(), formatOwner(g.session().id, g.owner.key), g.depth, g.namedClaims(nil), g.Lease, g.leaseEnd, g.maxHoldEnd(),
			g.LockDelay, reason)
	}
	for _, ts := range t.tombstonesByGrant() {
		fmt.Fprintf(&b, "tombstone #%d in %s claims=%v until=%d passed=%v imposed=%v\n", ts.grant, ts.namespace, ts.claims,
			ts.deadline, ts.expired, ts.imposed)
	}
	for _, ns := range t.namespacesByName() {
		for r := ns.order.First; r != nil; r = r.order.Next {
			fmt.Fprintf(&b, "waiter %s in %s %s\n", r.arrival, ns.name, r.dump())
		}
	}
	for _, s := range t.sessionsByID() {
		for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
			if !r.isQueued() {
				fmt.Fprintf(&b, "decided %s %s outcome=%d ended=%d\n", r.arrival, formatOwner(s.id, r.ownerKey), r.abortOutcome, r.ended)
			}
		}
	}
	for _, d := range t.reports.all() {
		fmt.Fprintf(&b, "deadlock at %s T=%d in %s victim=%s", d.at, d.time, d.namespace, d.victim)
		for _, c := range d.cycle {
			fmt.Fprintf(&b, " %s:%s:%s", formatOwner(c.Session, c.Owner), c.Name, c.Mode)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (t *Table) dumpAuth(b *strings.Builder) {
	if t.policy != nil {
		d := t.policy.document
		fmt.Fprintf(b, "policy revision=%d roles=%v quotas=%v audit=%v\n", t.policy.revision, d.Roles, d.Quotas, d.Audit)
	}
	for token := range t.admission.Tokens.All {
		fmt.Fprintf(b, "token %s name=%s by=%q from=%d until=%d\n", token.ID, token.Name, token.CreatedBy, token.CreatedAt, token.ExpiresAt)
	}
	for _, id := range t.catalog.RevokedTokens() {
		fmt.Fprintf(b, "token %s revoked\n", id)
	}
}

func (t *Table) dumpSession(b *strings.Builder, s *session) {
	fmt.Fprintf(b, "session s%d in %s principal=%q ttl=%d", s.id, s.namespace, s.principal, s.ttl)
	if s.implicit {
		b.WriteString(" implicit")
	}
	if s.alive() {
		fmt.Fprintf(b, " deadline=%d", s.deadline)
	} else {
		fmt.Fprintf(b, " ended=%d at=%d detail=%q", s.ended, s.endedAt, s.detail)
	}
	if !s.alive() && !s.implicit {
		b.WriteByte('\n')
		return
	}
	fmt.Fprintf(b, " floor=%d kept=", s.floor)
	separator := ""
	for a := range t.eachDedupEntry(s) {
		fmt.Fprintf(b, "%s%d", separator, a.request)
		separator = ","
	}
	b.WriteByte('\n')
}

func (r *request) dump() string {
	overtakers := slices.Clone(r.overtakers)
	slices.SortFunc(overtakers, lockcmd.Index.Compare)
	return fmt.Sprintf("%s id=%d claims=%v converts=%d until=%d prio=%d conversion=%v limit=%v passers=%v groups=%v",
		formatOwner(r.session.id, r.ownerKey), r.id, r.named, r.converts, r.deadline, r.priority, r.pureConversion, r.starved,
		overtakers, r.groups)
}

func (t *Table) grantsByID() []*grant {
	all := make([]*grant, 0, t.grantCount)
	for _, s := range t.sessions {
		all = slices.AppendSeq(all, s.eachGrant())
	}
	sort.Slice(all, func(i, j int) bool { return all[i].id < all[j].id })
	return all
}

func (t *Table) tombstonesByGrant() []*tombstone {
	all := make([]*tombstone, 0, len(t.tombstones))
	for _, ts := range t.tombstones {
		all = append(all, ts)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].grant < all[j].grant })
	return all
}
