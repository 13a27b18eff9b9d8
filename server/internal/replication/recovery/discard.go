package recovery

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

const (
	// maxLockDelay is the longest lock delay that a request or the policy can set (HF-4.11).
	maxLockDelay = time.Minute
	// maxDerivedGrace limits the grace period that is chosen without --grace. Clients choose their TTLs,
	// so one of them could otherwise stop all grants for a day.
	maxDerivedGrace = 10 * time.Minute
)

// Discarded describes the end of a log that a recovery leaves out (HF-23.8). The entries may have been
// committed, and another node may have applied and acknowledged them.
type Discarded struct {
	// First and Last are the indexes of the entries, inclusive.
	First, Last uint64
	// Changes are the commands whose effect would have outlasted the recovery, such as policy changes and
	// token revocations. Commands are all the others.
	Commands, Changes raftnode.CommandSummary
	// Unreadable counts the entries that are missing or corrupt, and could therefore contain anything.
	Unreadable int
	// Grace is the grace period that covers the grants that the entries may have made.
	Grace time.Duration
}

// checkBeforeIndex rejects an index at which this node cannot have failed.
func checkBeforeIndex(state *raftnode.StoredState, before uint64) error {
	const advice = "use the index in the fatal error, on a node that reported it"
	switch {
	case state.Index >= before:
		return &Error{
			fmt.Sprintf("--before-index is %d, but the snapshot of node %s already covers the entries up to %d", before, state.NodeID, state.Index),
			"if this directory has just been recovered, start the node; otherwise " + advice,
		}
	case len(state.Discarded) == 0:
		return &Error{fmt.Sprintf("--before-index is %d, but the log of node %s ends at index %d", before, state.NodeID, state.Index), advice}
	case state.Discarded[0].Entry == nil && state.Discarded[0].Err == nil:
		return &Error{fmt.Sprintf("--before-index is %d, but that is a %s entry on node %s", before, state.Discarded[0].Kind, state.NodeID), advice}
	}
	return nil
}

// describeDiscarded returns nil if there are no records. table is the state before the first one.
func describeDiscarded(table locktable.Table, records []raftnode.LogRecord) *Discarded {
	if len(records) == 0 {
		return nil
	}
	d := &Discarded{First: records[0].Index, Last: records[len(records)-1].Index}
	trust := trustBound{table: table}
	for _, r := range records {
		if r.Err != nil {
			d.Unreadable++
		}
		if r.Entry == nil {
			continue
		}
		for _, c := range r.Entry.Commands {
			if outlastsRecovery(c) {
				d.Changes.Add(table, c)
			} else {
				d.Commands.Add(table, c)
			}
			trust.add(c)
		}
	}
	if trust.longest > 0 {
		d.Grace = duration(trust.longest) + maxLockDelay
	}
	return d
}

// outlastsRecovery reports whether an operator would have to repeat a discarded command. It lists the
// exceptions, so that a new command counts until someone decides otherwise.
func outlastsRecovery(command lockcmd.Command) bool {
	switch command.Kind() {
	case "open_session", "renew_session", "close_session", "acquire", "release", "convert", "renew", "cancel",
		"request_release", "revoke_grant", "revoke_session": // a recovery ends all sessions
		return false
	case "set_limits", "set_semantics", "set_memory_full", "record_action", "reconcile", "begin_term": // nodes propose these themselves
		return false
	case "end_grace": // a recovery has its own grace period
		return false
	}
	return true
}

// trustBound computes how long a client can trust a grant that a sequence of commands may have made. It does
// not apply them, so it assumes that every request succeeded.
type trustBound struct {
	table locktable.Table
	// opened stands for all sessions that the commands open, whose IDs are unknown. It has their longest TTL.
	opened  view.SessionView
	longest lockcmd.Millis
}

func (b *trustBound) add(c lockcmd.Command) {
	if open, ok := c.(*lockcmd.OpenSession); ok {
		b.opened.TTL = max(b.opened.TTL, open.TTL)
	}
	if convert, ok := c.(*lockcmd.Convert); ok {
		b.addRequest(convert.Session, convert.WaitLimit)
	}
	acquire, ok := c.(*lockcmd.Acquire)
	switch {
	case !ok:
	case acquire.Session != 0:
		b.addRequest(acquire.Session, acquire.WaitLimit)
	default:
		b.opened.TTL, b.opened.Implicit = max(b.opened.TTL, acquire.TTL), true
		b.longest = max(b.longest, acquire.TTL)
	}
}

func (b *trustBound) addRequest(id lockcmd.SessionID, wait lockcmd.Millis) {
	session, ok := view.Session(b.table, id)
	if !ok {
		session = b.opened
	}
	if session.Implicit { // it keeps its grants while it waits (HF-4.12)
		session.TTL += wait
	}
	b.longest = max(b.longest, session.TTL)
}

// DefaultGrace returns the grace period to use if the operator has not chosen one, or an error if the
// operator has to choose. d may be nil.
func (d *Discarded) DefaultGrace() (time.Duration, error) {
	if d == nil {
		return DefaultGrace, nil
	}
	if d.Grace > maxDerivedGrace {
		return DefaultGrace, &Error{
			fmt.Sprintf("the discarded entries need a grace period of %v, and one above %v must be set explicitly", d.Grace, maxDerivedGrace),
			fmt.Sprintf("add --grace %v, or a shorter one if the clients that --dry-run lists have stopped or check fencing tokens", min(d.Grace, MaxGrace)),
		}
	}
	return max(DefaultGrace, d.Grace), nil
}

// CheckChanges returns an error if an operator's change may be among the entries. A mistyped index would
// otherwise undo it unnoticed. d may be nil.
func (d *Discarded) CheckChanges() error {
	const advice = "compare --before-index with the index in the fatal error; if it is correct, add --discard-changes, and repeat the changes afterwards"
	switch {
	case d == nil:
	case len(d.Changes.Lines()) > 0:
		return &Error{fmt.Sprintf("entries %d to %d contain administrative changes: %v", d.First, d.Last, &d.Changes), advice}
	case d.Unreadable > 0:
		return &Error{fmt.Sprintf("%d of the entries %d to %d are unreadable, and may contain administrative changes", d.Unreadable, d.First, d.Last), advice}
	}
	return nil
}
