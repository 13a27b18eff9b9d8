package modelcheck

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// diffViews compares the read API (HF-9.1): a namespace's lock names, one lock, its sessions and
// the table status. It compares the next deadline only if there is no backlog, which forces an
// immediate batch anyway.
func (p *pair) diffViews(index uint64, backlog bool) string {
	namespace := []string{"default", "other"}[index%2]
	names := lockNames(p.model, namespace)
	var seen []string
	views, _ := view.LocksIn(p.table, namespace, []string{""}, "", math.MaxInt)
	for _, v := range views {
		seen = append(seen, v.Name)
	}
	if !slices.Equal(names, seen) {
		return fmt.Sprintf("locks: table %v, model %v", seen, names)
	}
	if len(names) > 0 {
		name := names[int(index/2)%len(names)]
		if got, want := lockInTable(p.table, namespace, name), lockInModel(p.model, namespace, name); got != want {
			return fmt.Sprintf("lock %s:\n%s", name, lineDiff(got, want))
		}
	}
	if got, want := sessionsInTable(p.table, namespace), sessionsInModel(p.model, namespace); got != want {
		return "sessions:\n" + lineDiff(got, want)
	}
	alive := 0
	for _, s := range p.model.Sessions {
		if s.Ended == "" {
			alive++
		}
	}
	if s := p.table.Status(); s.Sessions != alive || s.Grants != len(p.model.Grants) || s.Waiting != len(p.model.Queue) {
		return fmt.Sprintf("status: table %+v, model %d sessions, %d grants, %d waiting", s, alive,
			len(p.model.Grants), len(p.model.Queue))
	}
	if got, want := deadlineInTable(p.table), deadlineInModel(p.model); got != want && !backlog {
		return fmt.Sprintf("next deadline: table %d, model %d", got, want)
	}
	return ""
}

// lockNames returns the sorted names that have a holder, waiter or tombstone (HF-1.4).
func lockNames(m *model.Table, namespace string) (names []string) {
	add := func(in string, claims []model.Claim) {
		for _, c := range claims {
			if in == namespace && !slices.Contains(names, c.Name) {
				names = append(names, c.Name)
			}
		}
	}
	for _, g := range m.Grants {
		add(g.Session.Namespace, g.Claims)
	}
	for _, r := range m.Queue {
		add(r.Session.Namespace, r.Claims)
	}
	for _, g := range m.Tombstones {
		add(g.Namespace, g.Claims)
	}
	slices.Sort(names)
	return names
}

func modeOn(claims []model.Claim, name string) lockcmd.Mode {
	for _, c := range claims {
		if c.Name == name {
			return lockcmd.Mode(c.Mode)
		}
	}
	return lockcmd.None
}

// The table and the model are rendered with the same formats and compared as text.
const (
	holderFormat    = "held #%d %s %s implied=%v ending=%v since=%d %q of session %q\n"
	waiterFormat    = "waits %s %s id=%d %s position=%d prio=%d since=%d until=%d %q converts=%d claims=%v\n"
	tombstoneFormat = "tombstone #%d %s until=%d\n"
	totalsFormat    = "%d hold, %d wait, %d of %d permits\n"
	sessionFormat   = "s%d %s %q ttl=%d deadline=%d since=%d implicit=%v grants=%d waiting=%d\n"
)

func lockInModel(m *model.Table, namespace, name string) string {
	var b strings.Builder
	holders, waiters := 0, 0
	for _, g := range m.Grants {
		if mode := modeOn(g.Claims, name); g.Session.Namespace == namespace && mode != lockcmd.None {
			holders++
			fmt.Fprintf(&b, holderFormat, g.ID, formatOwner(g.Owner), mode, modeOn(g.Explicit, name) == lockcmd.None,
				g.Ending != "", g.Since, g.Metadata, metadataOf(g.Session))
		}
	}
	for _, r := range m.Queue {
		if mode := modeOn(r.Claims, name); r.Session.Namespace == namespace && mode != lockcmd.None {
			waiters++
			converts, explicit := requestedClaims(r)
			fmt.Fprintf(&b, waiterFormat, lockcmd.Index(r.Arrival), formatOwner(r.Owner), r.ID, mode, m.Position(r, name),
				r.Command.Priority, r.Since, r.WaitDeadline, r.Command.Metadata, converts, explicit)
		}
	}
	for _, g := range m.Tombstones {
		if mode := modeOn(g.Claims, name); g.Namespace == namespace && mode != lockcmd.None {
			fmt.Fprintf(&b, tombstoneFormat, g.ID, mode, g.Until)
		}
	}
	permits, taken := m.Semaphore(namespace, name)
	fmt.Fprintf(&b, totalsFormat, holders, waiters, taken, permits)
	return b.String()
}

func lockInTable(t locktable.Table, namespace, name string) string {
	var b strings.Builder
	v := view.Lock(t, namespace, name)
	for _, h := range v.Holders {
		fmt.Fprintf(&b, holderFormat, h.Grant.ID, ownerOf(h.Session, h.Owner), h.Mode, h.Implied,
			h.Ending, h.GrantedAt, h.Metadata, h.SessionMetadata)
	}
	for _, w := range v.Waiters {
		fmt.Fprintf(&b, waiterFormat, w.Arrival, ownerOf(w.Session, w.Owner), w.Request, w.Mode, w.Position,
			w.Priority, w.ArrivedAt, w.Until, w.Metadata, w.Converts, w.Claims)
	}
	for _, g := range v.Tombstones {
		fmt.Fprintf(&b, tombstoneFormat, g.Grant, g.Mode, g.Until)
	}
	fmt.Fprintf(&b, totalsFormat, v.HoldersTotal, v.WaitersTotal, v.Semaphore.Taken, v.Semaphore.Permits)
	return b.String()
}

func metadataOf(s *model.Session) string {
	if s.Implicit {
		return "" // the metadata belongs to the grant
	}
	return s.Metadata
}

func ownerOf(session lockcmd.SessionID, key string) string {
	return formatOwner(model.Owner{Session: uint64(session), Key: key})
}

func sessionsInTable(t locktable.Table, namespace string) string {
	var b strings.Builder
	views, _ := view.SessionsOf(t, "", namespace, 0, math.MaxInt)
	for _, s := range views {
		fmt.Fprintf(&b, sessionFormat, s.ID, s.Principal, s.Metadata, s.TTL, s.Deadline, s.OpenedAt, s.Implicit,
			s.Grants, s.Waiting)
	}
	return b.String()
}

func sessionsInModel(m *model.Table, namespace string) string {
	var b strings.Builder
	for _, s := range m.Sessions {
		if s.Namespace != namespace || s.Ended != "" {
			continue
		}
		grants, waiting := 0, 0
		for _, g := range m.Grants {
			if g.Session == s {
				grants++
			}
		}
		for _, r := range slices.Concat(m.Queue, m.Decided) { // a decided wait counts until its outcome is delivered
			if r.Session == s {
				waiting++
			}
		}
		fmt.Fprintf(&b, sessionFormat, s.ID, s.Principal, metadataOf(s), s.TTL, s.Deadline, s.Since, s.Implicit,
			grants, waiting)
	}
	return b.String()
}

func deadlineInTable(t locktable.Table) model.Millis {
	at, _ := t.NextDeadline()
	return at
}

// deadlineInModel returns the earliest pending deadline, or 0 if there is none.
func deadlineInModel(m *model.Table) model.Millis {
	next := model.Millis(math.MaxInt64)
	add := func(at model.Millis) {
		if at > 0 {
			next = min(next, at)
		}
	}
	add(m.GraceEnd)
	for _, s := range m.Sessions {
		if s.Ended == "" {
			add(s.Deadline)
		}
	}
	for _, g := range m.Grants {
		if g.Ending == "" {
			add(g.LeaseDeadline)
			add(g.MaxHoldDeadline)
			add(g.Notice.Deadline)
		}
	}
	for _, g := range m.Tombstones {
		if g.Until > m.T {
			add(g.Until)
		}
	}
	for _, r := range m.Queue {
		add(r.WaitDeadline)
	}
	switch {
	case next < math.MaxInt64:
		return next
	case m.MemoryFull: // time must advance so that ended sessions are evicted (HF-10.6)
		return m.T + 600_000
	}
	return 0
}
