package locktable_test

import (
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// view runs a query that calls one of the table's views (HF-9.1, HF-9.2, HF-8.5).
func (s *script) view(in *inputLine) (out []string, ok bool) {
	t := s.ensureTable()
	switch in.verb {
	case "view":
		ns := in.text("ns", lockcmd.DefaultNamespace)
		out = formatLock(view.Lock(t, ns, in.next()))
	case "covered":
		for _, step := range view.CoveredBy(t, in.text("ns", lockcmd.DefaultNamespace), in.next()) {
			out = append(out, formatBlockers("by ", lockcmd.Result{Blockers: []lockcmd.Blocker{step.Blocker}, BlockersTotal: 1}))
		}
	case "list":
		ns, after := in.text("ns", lockcmd.DefaultNamespace), in.text("after", "")
		locks, more := view.LocksIn(t, ns, []string{in.next()}, after, int(in.number("limit", 1000)))
		for _, l := range locks {
			out = append(out, fmt.Sprintf("%s: %d held, %d waiting, %d tombstones",
				l.Name, l.HoldersTotal, l.WaitersTotal, len(l.Tombstones)))
		}
		out = andMore(out, more)
	case "sessions":
		ns, after := in.text("ns", lockcmd.DefaultNamespace), lockcmd.SessionID(in.number("after", 0))
		sessions, more := view.SessionsOf(t, "", ns, after, int(in.number("limit", 1000)))
		for _, v := range sessions {
			out = append(out, formatSession(v))
		}
		out = andMore(out, more)
	case "explain":
		limit := int(in.number("limit", 100))
		if id := uint64(in.number("id", 0)); id != 0 {
			out = formatExplanation(view.ExplainRequest(t, s.session(in, in.next()), id, limit))
		} else {
			ns := in.text("ns", lockcmd.DefaultNamespace)
			out = formatExplanation(view.ExplainLock(t, ns, in.next(), limit))
		}
	case "deadlocks":
		ns := in.text("ns", lockcmd.DefaultNamespace)
		for _, d := range view.Deadlocks(t, ns, int(in.number("limit", 1000))) {
			e := lockcmd.Event{Kind: lockcmd.EventDeadlock, Cycle: d.Cycle, Victim: d.Victim}
			out = append(out, "at "+formatMillis(d.Time)+" "+formatEvent(e))
		}
	default:
		return nil, false
	}
	if out == nil {
		out = []string{"nothing"}
	}
	return out, true
}

func andMore(lines []string, more bool) []string {
	if more {
		return append(lines, "and more")
	}
	return lines
}

func formatLock(l view.LockView) (out []string) {
	for _, h := range l.Holders {
		line := fmt.Sprintf("held by %s %s #%s token=#%s depth=%d since %s of %s", owner(h.Session, h.Owner),
			h.Mode, formatToken(int64(h.Grant.ID)), formatToken(int64(h.Grant.Token)), h.Grant.Depth,
			formatMillis(h.GrantedAt), formatClaims(h.Grant.Claims))
		line += formatDeadlines(h.Grant) + formatFlag(h.Implied, "implied") + formatFlag(h.Ending, "ending")
		out = append(out, line+formatMeta("meta", h.Metadata)+formatMeta("session-meta", h.SessionMetadata))
	}
	for _, g := range l.Tombstones {
		out = append(out, fmt.Sprintf("tombstone of #%s %s until %s", formatToken(int64(g.Grant)), g.Mode, formatMillis(g.Until)))
	}
	for _, v := range l.Waiters {
		out = append(out, formatWaiter(v))
	}
	if l.HoldersTotal != len(l.Holders) || l.WaitersTotal != len(l.Waiters) {
		out = append(out, fmt.Sprintf("in all %d held, %d waiting", l.HoldersTotal, l.WaitersTotal))
	}
	return out
}

func formatWaiter(v view.WaiterView) string {
	line := fmt.Sprintf("%d. %s %s for %s since %s until %s", v.Position, request(v.Session, v.Owner, v.Request),
		v.Mode, formatClaims(v.Claims), formatMillis(v.ArrivedAt), formatMillis(v.Until))
	if v.Priority != 0 {
		line += fmt.Sprintf(" prio=%d", v.Priority)
	}
	if v.Converts != 0 {
		line += " converts #" + formatToken(int64(v.Converts))
	}
	return line + formatMeta("meta", v.Metadata)
}

func formatSession(v view.SessionView) string {
	line := fmt.Sprintf("s%d of %s in %s for %s until %s since %s: %d held, %d waiting", v.ID, v.Principal,
		v.Namespace, formatMillis(v.TTL), formatMillis(v.Deadline), formatMillis(v.OpenedAt), v.Grants, v.Waiting)
	return line + formatFlag(v.Implicit, "implicit") + formatMeta("meta", v.Metadata)
}

func formatExplanation(e view.Explanation) []string {
	if !e.Waiting {
		return []string{"does not wait"}
	}
	out := []string{formatWaiter(e.Waiter)}
	for _, step := range e.Steps {
		one := lockcmd.Result{Blockers: []lockcmd.Blocker{step.Blocker}, BlockersTotal: 1}
		line := strings.Repeat("  ", step.Distance) + formatBlockers("behind ", one) + " since " + formatMillis(step.Since)
		if step.Blocker.Session != 0 {
			line += " session until " + formatMillis(step.SessionDeadline)
		}
		out = append(out, line+formatFlag(step.SessionEnded, "ended")+formatMeta("session-meta", step.SessionMetadata))
	}
	return out
}

func formatFlag(set bool, word string) string {
	if !set {
		return ""
	}
	return " " + word
}

func formatMeta(name, value string) string {
	return formatFlag(value != "", name+"="+value)
}
