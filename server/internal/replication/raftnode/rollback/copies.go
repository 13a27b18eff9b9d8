package rollback

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Two processes that were started from copies of one directory would share a vote, and each would lack entries
// that the other has acknowledged. A member therefore records one run of each node, and gives its vote only to
// the address of that run. A new run first dials that address. If another process answers, the new run is the
// copy, and never asks to be recorded. Otherwise it replaces the recorded run, which stops if it is still alive.

// probeTimeout is how long an unreachable former address can delay a node's candidacy.
const probeTimeout = 500 * time.Millisecond

// hasReplaced reports whether the record is of a later process than the given run.
func (r record) hasReplaced(run uint64) bool {
	return run != r.lastRun() && (slices.Contains(r.Runs, run) || slices.Contains(r.Replaced, run))
}

// CopyAt returns the address at which this node was already running when this process started, or "". The
// process then takes part in no election, and the caller should stop it.
func (g *Guard) CopyAt() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.copyAt
}

// checkOnlyProcess compares a peer's record of this node with the current run. The caller must hold mu.
func (g *Guard) checkOnlyProcess(m *message, state State) {
	_, probed := g.probing[m.You.Address]
	switch this := g.thisRun()[0].ID; {
	case m.You.hasReplaced(this):
		g.stop(sourceCopy, fmt.Sprintf("node %s has seen a copy of this node take over at %s", m.Node, m.You.Address))
	case m.You.lastRun() == this && m.You.Sent > g.sent:
		// Only a machine that was resumed from a snapshot of its memory can fall behind its own run.
		detail := fmt.Sprintf("node %s has had later messages from this process, which was resumed from a snapshot", m.Node)
		if state.Leader == g.id {
			g.stop(sourcePeer, detail)
		}
		g.sent = m.You.Sent
		g.owe(m.You.mark)
		g.addFinding(Finding{Source: sourcePeer, Detail: detail})
	case m.You.lastRun() != this && m.You.Address != "" && !probed && g.lifetime.Err() == nil:
		g.probing[m.You.Address] = true
		g.tasks.Go(func() { g.probe(m.You.Address) })
	}
}

// probe looks for another process with this node's ID at address.
func (g *Guard) probe(address string) {
	state := g.config.Host.State()
	g.mu.Lock()
	request, this := g.compose("", state), g.thisRun()[0].ID
	g.mu.Unlock()
	response, err := g.config.Exchange(g.id, address, request, probeTimeout)
	var m message
	found := err == nil && json.Unmarshal(response, &m) == nil && m.Node == g.id && m.Own.lastRun() != this
	g.update(func() {
		g.probing[address] = false
		if found {
			g.copyAt = address
		}
	})
}

// isOnlyProcess reports whether the search for another process has ended without a result. The caller must
// hold mu.
func (g *Guard) isOnlyProcess() bool {
	for _, pending := range g.probing {
		if pending {
			return false
		}
	}
	return g.copyAt == ""
}

// isFromOtherProcess reports whether a candidate differs from the recorded run of its node. The caller must
// hold mu.
func (g *Guard) isFromOtherProcess(b Ballot) bool {
	recorded := g.progress.Members[b.Peer.ID].Address
	return b.Inbound && recorded != "" && recorded != b.Peer.Address && !g.peer(b.Peer.ID).unsupported
}
