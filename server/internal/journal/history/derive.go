package history

import (
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// converted is the result of a hold that a conversion or a change of metadata replaced with another.
const converted = "converted"

// maxRevokers bounds Log.revokers during a backlog that never drains.
const maxRevokers = 4096

// Applied records an entry, and ignores the records that the log already has. It performs no I/O (HF-20.5).
func (l *Log) Applied(entry *journal.Entry) {
	effects := &entry.Effects
	l.mu.Lock()
	defer l.mu.Unlock()
	l.at = mark{Pos: startOfEntry(effects.Index), Wall: entry.Appended.UnixMicro(), Cluster: effects.Time}
	if l.at.Pos > l.open.To.Pos && (max(l.at.Wall-l.open.To.Wall, l.open.To.Wall-l.at.Wall) > maxClockStep || l.at.stalledSince(l.open.To) >= minOutage) {
		l.seal() // so that the headers show the step or outage
	}
	if b := l.open; b.isEmpty() && b.Cause != 0 && l.at.Pos > b.To.Pos { // see Restored
		b.From.Wall = min(b.From.Wall, l.at.wallAt(b.From.Cluster))
	}
	for i := range effects.Events {
		e := &effects.Events[i]
		var revoker string
		if e.Ended == lockcmd.RevokedByOperator {
			revoker = l.revoker(effects.Events[i:], entry.Commands)
		}
		l.derive(e, revoker)
	}
	if !effects.Backlog {
		clear(l.revokers)
	}
	l.at.Pos = endOfEntry(effects.Index)
	if l.at.Pos > l.open.To.Pos {
		l.open.extend(l.at)
	}
}

// Restored reports that a snapshot has replaced the state. Unless the history already has the entries up
// to s.Index, they become a gap. A snapshot has no wall time, so the gap lasts until now, or until the next
// entry if that was appended earlier.
func (l *Log) Restored(s journal.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if endOfEntry(s.Index) <= l.open.To.Pos {
		return
	}
	cause := Snapshot
	if l.damagedTail && l.open.isEmpty() {
		cause = Corruption
	}
	l.seal()
	l.open.header = newHeader(mark{Pos: endOfEntry(s.Index), Wall: time.Now().UnixMicro(), Cluster: s.Time}, cause)
	l.metrics.countGap(cause)
}

// wallAt estimates the wall time of an earlier cluster time. The estimate is too late if cluster time
// stood still in between.
func (m mark) wallAt(cluster lockcmd.Millis) int64 { return m.Wall - (m.Cluster-cluster)*1000 }

// revoker returns the principal whose revocation caused the first of the events.
func (l *Log) revoker(events []lockcmd.Event, commands []lockcmd.Command) string {
	e := &events[0]
	if e.Converts != 0 && len(events) > 1 && events[1].Kind == lockcmd.EventGrantEnded && events[1].Grant.ID == e.Converts {
		e = &events[1] // a conversion is cancelled just before its grant ends (HF-2.3a)
	}
	if n := e.Grant.Notice; n != nil && n.Deadline != 0 && n.Deadline <= l.at.Cluster {
		return n.Principal
	}
	var command lockcmd.Command
	if int(e.At.Offset) < len(commands) {
		command = commands[e.At.Offset]
	}
	if principal, ok := l.revokers[e.Session]; ok {
		return principal
	}
	if c, ok := command.(*lockcmd.RevokeGrant); ok && c.Grant == max(e.Grant.ID, e.Converts) {
		return c.Principal
	}
	if c, ok := command.(*lockcmd.RevokeSession); ok && e.Kind == lockcmd.EventSessionEnded {
		if len(l.revokers) == maxRevokers {
			clear(l.revokers)
		}
		l.revokers[c.Session] = strings.Clone(c.Principal)
	}
	return ""
}

// derive adds the records of an event. The grant of a queued upgrade has three: the end of the wait, the
// end of the old hold and the start of the new one.
func (l *Log) derive(e *lockcmd.Event, revoker string) {
	r := record{namespace: e.Namespace, revokedBy: revoker, reason: activity.EventReason(e)}
	r.Principal, r.Session, r.SessionMetadata, r.Owner, r.Metadata = e.Principal, e.Session, e.SessionMetadata, e.Owner, e.Metadata
	r.Grant = max(e.Grant.ID, e.Converts)
	if e.Kind == lockcmd.EventQueued || e.Kind == lockcmd.EventOutcome {
		r.Since, r.Arrival, r.Claims = l.at.Cluster-e.Waited, e.Arrival, e.Claims
		if e.Kind == lockcmd.EventOutcome {
			r.result = activity.OutcomeName(e.Outcome)
		}
		l.add(&r)
	}
	r.Since, r.Arrival, r.result = l.at.Cluster, lockcmd.Index{}, ""
	switch {
	case e.Before != nil:
		r.HoldRecord, r.result = *e.Before, converted
		l.add(&r)
		r.result = ""
		if e.Kind == lockcmd.EventMetadataChanged {
			r.Metadata = e.Metadata
		}
	case e.Kind == lockcmd.EventGrantEnded:
		r.Since, r.result = l.at.Cluster-e.Held, activity.EndName(e.Ended)
	case e.Kind != lockcmd.EventGranted && e.Outcome != lockcmd.Granted, e.Grant.Depth > 1:
		return // there is no new grant
	}
	r.Token, r.Claims, r.Cached = e.Grant.Token, e.Grant.Claims, e.Grant.WasCached
	l.add(&r)
}

func (l *Log) add(r *record) {
	b := l.open
	l.at.Pos++
	if l.at.Pos <= b.To.Pos {
		return // the entry is being replayed
	}
	r.at = l.at
	b.records = l.encoder.append(b.records, r)
	b.format = max(b.format, r.format())
	if r.result == "" || r.Since <= b.From.Cluster { // otherwise this block also has the start record
		b.filter.addRecord(r, b.isOld(r.Since))
	}
	b.extend(l.at)
	b.MinSince = min(b.MinSince, r.Since)
	b.count++
	if len(b.records) >= l.config.blockBytes {
		l.seal()
	}
}
