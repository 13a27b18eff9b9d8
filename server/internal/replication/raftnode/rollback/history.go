package rollback

import (
	"fmt"
	"slices"
)

// Each start of a node is a run, with a random ID. Members record for each other the runs and the committed
// entries that they report. A node must start with all that it had in earlier runs. For example:
//
//	c's record of b:   runs 1 2, committed up to index 90
//	b's own list:      run 1 started at index 0, run 3 at index 40
//
// The last run that both know is 1. Run 3 follows it in b's list, so it began after all that c has recorded,
// and should have started at index 90 or later. This stays provable when b has caught up or restarted.
//
// A record accuses no healthy node. It has only entries that the member had stored and knew to be committed,
// which Raft never truncates, and a term that the member had saved.

const (
	maxRuns       = 16
	maxTermStarts = 16

	sourcePeer     = "peer"
	sourceLog      = "log"
	sourceConflict = "conflict"
	sourceCopy     = "copy"
)

// Position identifies a log entry. The zero value precedes every entry.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

func (p Position) String() string { return fmt.Sprintf("index %d of term %d", p.Index, p.Term) }

// before compares the ends of two logs as an election does.
func (p Position) before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// conflicts reports whether no log can contain both entries, given that terms never fall along a log.
func (p Position) conflicts(q Position) bool {
	if p.Index == 0 || q.Index == 0 {
		return false
	}
	return p.Term < q.Term && p.Index >= q.Index || q.Term < p.Term && q.Index >= p.Index
}

// mark is a term and a committed entry that a node has stored durably.
type mark struct {
	Term      uint64   `json:"term"`
	Committed Position `json:"committed"`
}

func (m mark) merge(other mark) mark {
	if m.Committed.before(other.Committed) {
		m.Committed = other.Committed
	}
	m.Term = max(m.Term, other.Term)
	return m
}

// within reports whether a node in the given term, whose log ends at last, can have all of m.
func (m mark) within(term uint64, last Position) bool {
	return m.Term <= term && !last.before(m.Committed)
}

// record is how far a member had got, and the IDs of its runs at that time.
type record struct {
	mark
	Runs []uint64 `json:"runs"`
	// Address is the peer address of the last run, and Sent the number of messages that it had sent.
	Address string `json:"address,omitempty"`
	Sent    uint64 `json:"sent,omitempty"`
	// Replaced lists the runs that were recorded earlier; see copies.go.
	Replaced []uint64 `json:"replaced,omitempty"`
}

// lastRun returns 0 for the zero record.
func (r record) lastRun() uint64 {
	if len(r.Runs) == 0 {
		return 0
	}
	return r.Runs[len(r.Runs)-1]
}

// updated returns the record that follows from r and the member's own report. It keeps what a reverted member
// has yet to regain.
func (r record) updated(report record) record {
	report.mark, report.Replaced = report.merge(r.mark), r.Replaced
	if r.lastRun() == report.lastRun() {
		report.Sent = max(report.Sent, r.Sent)
	} else if len(r.Runs) > 0 {
		report.Replaced = appendBounded(r.Replaced, r.lastRun(), maxRuns)
	}
	return report
}

// run is one start of this node.
type run struct {
	ID uint64 `json:"id"`
	// Term and Last are the saved term and the end of the log at the start.
	Term uint64   `json:"term"`
	Last Position `json:"last"`
	// LostTail is set if the node knew at the start that it may have lost the end of its log.
	LostTail bool `json:"lost_tail,omitempty"`
	// Voted is set if the node voted before a leader had brought it up to date, and Alone if it elected itself
	// as the only voter.
	Voted bool `json:"voted,omitempty"`
	Alone bool `json:"alone,omitempty"`
}

// loss is what a node may have forgotten.
type loss string

const (
	// lostTail is a loss that the node's own files show, such as a damaged last WAL block. After a power cut
	// it can be a write that was never acknowledged, on all nodes at once.
	lostTail loss = "tail"
	// lostDisk is any other loss. The disk counts as lost until the node has caught up.
	lostDisk loss = "disk"
)

// runsAfter returns the runs that began after r was recorded. The caller must hold mu.
func (g *Guard) runsAfter(r record) []run {
	runs := g.progress.Runs
	for i, known := range slices.Backward(runs) {
		if slices.Contains(r.Runs, known.ID) {
			return runs[i+1:]
		}
	}
	return runs
}

// thisRun returns the current run as a slice of one. The caller must hold mu.
func (g *Guard) thisRun() []run { return g.progress.Runs[len(g.progress.Runs)-1:] }

// judge compares a peer's message with this node's past. state must be more recent than the message. The
// caller must hold mu.
func (g *Guard) judge(m *message, state State) {
	g.checkOnlyProcess(m, state)
	since := g.runsAfter(m.You)
	switch {
	case len(since) > 0 && !m.You.within(since[0].Term, since[0].Last):
		g.forgot(m.You.mark, since, state, fmt.Sprintf("node %s saw this node reach %v", m.Node, m.You.Committed))
	case g.isOnlyVoter(state) && state.Last.before(m.Own.Committed):
		g.forgot(mark{Committed: m.Own.Committed}, g.thisRun(), state,
			fmt.Sprintf("node %s has committed %v, which the only voter must have written", m.Node, m.Own.Committed))
	}
	if m.conflicts(g.progress.Own.Committed) || g.ownHistory().conflicts(m.Own.Committed) {
		g.addFinding(Finding{Source: sourceConflict, Run: m.Own.lastRun(), Detail: fmt.Sprintf(
			"node %s has committed %v in a history that differs from this node's; acknowledged commands were lost", m.Node, m.Own.Committed)})
	}
}

// forgot acts on the proof that the first of the runs started without owed. The caller must hold mu.
func (g *Guard) forgot(owed mark, since []run, state State, proof string) {
	first := since[0]
	detail := fmt.Sprintf("%s, but it started in term %d with a log that ends at %v", proof, first.Term, first.Last)
	if slices.ContainsFunc(since, func(r run) bool { return r.Alone }) {
		if !first.LostTail || !g.isOnlyVoter(state) || len(g.newestVoters(state)) > 1 {
			g.stop(sourcePeer, detail+", and has led alone since")
		}
		return // otherwise the grace period has covered the loss
	}
	if slices.ContainsFunc(since, func(r run) bool { return r.Voted }) {
		detail += "; it has voted since, so acknowledged commands may be lost"
	}
	if !owed.within(g.provenTerm, state.Last) || g.provenTerm == 0 {
		g.owe(owed)
	}
	g.addFinding(Finding{Source: sourcePeer, Run: first.ID, Detail: detail})
}

// owe keeps the node out of elections until it has regained owed. The caller must hold mu.
func (g *Guard) owe(owed mark) {
	next := g.verdict
	next.Owed = next.Owed.merge(owed)
	if next.Loss == "" {
		next.Loss = lostDisk
	}
	changed := next.Loss != g.verdict.Loss || next.Owed != g.verdict.Owed
	g.verdict, g.provenTerm = next, 0
	if changed {
		g.saveVerdict()
	}
}

// history samples a node's committed log.
type history struct {
	Own        record     `json:"own"`
	TermStarts []Position `json:"term_starts,omitempty"`
}

func (h history) conflicts(p Position) bool {
	return p.conflicts(h.Own.Committed) || slices.ContainsFunc(h.TermStarts, p.conflicts)
}

// ownHistory requires the caller to hold mu.
func (g *Guard) ownHistory() history {
	h := history{Own: record{mark: g.progress.Own}, TermStarts: g.progress.TermStarts}
	for _, r := range g.progress.Runs {
		h.Own.Runs = append(h.Own.Runs, r.ID)
	}
	return h
}

// Applied notes that the entry at p is stored and committed. termStart is the first index that is known to
// have the same term. Applied does no I/O.
func (g *Guard) Applied(p Position, termStart uint64, isCommand bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if isCommand && p.Term >= g.verdict.GraceTerm {
		g.graceStarted = true
	}
	own := &g.progress.Own
	if !own.Committed.before(p) {
		return
	}
	if own.Committed.Term != p.Term {
		g.progress.TermStarts = appendBounded(g.progress.TermStarts, Position{p.Term, termStart}, maxTermStarts)
	}
	own.Committed = p
	g.progressChanged()
}

// CheckLeader returns an error if the node must ignore a request from the leader of term, who has the given
// entries. ownTerm is this node's term. If the leader lacks an entry that this node has committed, the node
// stops instead of overwriting it.
func (g *Guard) CheckLeader(leader string, term, ownTerm uint64, entries ...Position) error {
	if term < ownTerm {
		return nil // Raft rejects it
	}
	var state State
	if term > ownTerm {
		state = g.config.Host.State()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if term > state.Term && g.isOnlyVoter(state) {
		g.forgot(mark{Term: term}, g.thisRun(), state, fmt.Sprintf("node %s leads term %d, which needs the only voter", leader, term))
	}
	if term < g.verdict.Owed.Term {
		return fmt.Errorf("node %s was in term %d before a rollback", g.id, g.verdict.Owed.Term)
	}
	committed := g.progress.Own.Committed
	p := g.peers[leader]
	conflict := slices.ContainsFunc(entries, committed.conflicts) || p != nil && p.last != nil && p.last.Own.Term >= term && p.last.conflicts(committed)
	if conflict && g.config.Host.State().Term <= term { // a later leader may have committed since ownTerm was read
		g.stop(sourceConflict, fmt.Sprintf(
			"this node has committed %v, which is not in the log of the leader %s; the other nodes have lost acknowledged commands", committed, leader))
	}
	if g.verdict.Diverged != "" {
		return g.divergedError()
	}
	return nil
}
