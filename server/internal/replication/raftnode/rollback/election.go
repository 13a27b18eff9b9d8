package rollback

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// hopelessAfter is how long the voters must agree that none of them can be elected before they stop. It lets
// all of them reach that conclusion.
const hopelessAfter = 2 * time.Second

// Ballot is a vote or a pre-vote between this node and a peer, in either direction.
type Ballot struct {
	Peer Member
	// Term is the term of the election, and Last the end of the candidate's log.
	Term uint64
	Last Position
	// Binding is set if the peer asks for this node's vote, rather than its pre-vote.
	Binding bool
	// Inbound is set if the peer is the candidate.
	Inbound bool
}

// Proven reports whether a leader has brought the node up to date since it started.
func (g *Guard) Proven() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.provenTerm != 0
}

// CaughtUp notes that the log ends at last, and has all that the leader of that term has committed.
func (g *Guard) CaughtUp(last Position) {
	g.update(func() {
		if g.verdict.Diverged != "" || !g.verdict.Owed.within(last.Term, last) {
			return
		}
		g.provenTerm = last.Term
		g.endUnproven()
		if g.verdict.Loss != "" {
			g.log.Info("caught up with the leader; this node votes again")
			g.verdict.Loss, g.verdict.Owed = "", mark{}
			g.saveVerdict()
		}
	})
}

// Allow returns the reason why the node must not take part in a ballot, or nil. It waits up to timeout for
// that reason to go away.
func (g *Guard) Allow(b Ballot, timeout time.Duration) error {
	return g.await(timeout, func(state State) error {
		if (g.provenTerm == 0 && !g.peer(b.Peer.ID).consulted() || g.isFromOtherProcess(b)) && g.claim(b.Peer, time.Now()) {
			g.tasks.Go(func() { g.exchange(b.Peer) }) // the peer may be missing from this node's configuration
		}
		if err := g.objection(b, state); err != nil {
			return err
		}
		g.enterElection(state)
		return nil
	})
}

// AwaitElection blocks until a node that started as the only voter may campaign. It returns false if the
// node stops first.
func (g *Guard) AwaitElection() bool {
	for {
		err := g.await(exchangeInterval, func(state State) error {
			if err := g.objection(Ballot{Last: state.Last}, state); err != nil {
				return err
			}
			g.thisRun()[0].Alone = g.isOnlyVoter(state)
			g.enterElection(state)
			return nil
		})
		if err == nil || errors.Is(err, errClosed) {
			return err == nil
		}
	}
}

// await calls check, with mu held, until it succeeds or the timeout expires.
func (g *Guard) await(timeout time.Duration, check func(State) error) error {
	for expired := time.After(timeout); ; {
		state := g.config.Host.State()
		g.mu.Lock()
		err, changed := errClosed, g.changed
		if g.lifetime.Err() == nil {
			err = check(state)
		}
		g.mu.Unlock()
		if err == nil || timeout == 0 {
			return err
		}
		select {
		case <-changed:
		case <-expired:
			return err
		case <-g.config.Stopped:
			return errClosed
		}
	}
}

// Objection returns the reason why the node may not campaign now, or nil.
func (g *Guard) Objection() error {
	return g.await(0, func(state State) error { return g.objection(Ballot{Last: state.Last}, state) })
}

// ErrSurveying is the objection of the first moments after a start.
var ErrSurveying = errors.New("asking the other members whether this node's data is current")

// objection is the rule for all elections. The caller must hold mu.
func (g *Guard) objection(b Ballot, state State) error {
	switch {
	case g.verdict.Diverged != "":
		return g.divergedError()
	case g.copyAt != "":
		return fmt.Errorf("node %s is already running at %s", g.id, g.copyAt)
	case g.isFromOtherProcess(b):
		return fmt.Errorf("node %s was last seen at %s, not at %s", b.Peer.ID, g.progress.Members[b.Peer.ID].Address, b.Peer.Address)
	case b.Last.Index < g.floor.Index:
		return fmt.Errorf("waiting for a voter that has index %d (%s: %s)", g.floor.Index, g.floor.Source, g.floor.Detail)
	case g.provenTerm != 0:
		return nil
	case len(g.awaited) > 0:
		return g.awaited[slices.Min(slices.Collect(maps.Keys(g.awaited)))]
	case !g.surveyed, b.Peer.ID != "" && !g.peer(b.Peer.ID).consulted():
		return ErrSurveying
	case g.verdict.Loss == "":
		return nil
	}
	// An entry that this node has lost may be on just one other voter. If all of them have described their logs,
	// the most advanced one has every entry that is left.
	const waiting = "this node may have lost acknowledged entries, and is waiting for a leader"
	c := g.census(state)
	switch {
	case len(c.missing) > 0:
		return fmt.Errorf("%s or for %s", waiting, strings.Join(c.missing, ", "))
	case c.lostDisks >= c.quorum, b.Last.before(c.last), b.Binding && b.Term <= max(c.term, g.verdict.Owed.Term):
		return errors.New(waiting)
	}
	return nil
}

// enterElection notes that the node takes part in an election. The caller must hold mu.
func (g *Guard) enterElection(state State) {
	if g.provenTerm == 0 && g.verdict.Loss == "" {
		g.thisRun()[0].Voted = true
	}
	g.progressChanged()
	c := g.census(state)
	if c.losses < c.quorum || g.needsGrace() && g.verdict.GraceTerm > c.last.Term {
		return
	}
	// The entries that a whole quorum has lost may have been committed.
	g.verdict.GraceTerm, g.graceStarted = c.last.Term+1, false
	g.saveVerdict()
	g.addFinding(Finding{Source: sourceLog, Run: g.thisRun()[0].ID, Detail: fmt.Sprintf(
		"%d of %d voters have lost the end of their logs, so acknowledged commands after %v may be lost; the grace period protects their holders",
		c.losses, c.voters, c.last)})
}

// NeedsGrace reports whether a new leader must start the grace period with its first command.
func (g *Guard) NeedsGrace() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.needsGrace()
}

func (g *Guard) needsGrace() bool { return g.verdict.GraceTerm != 0 && !g.graceStarted }

// census summarizes what the voters have said since this node started.
type census struct {
	voters, quorum int
	// missing lists the voters that have said nothing.
	missing []string
	// losses counts the voters that have yet to catch up after any loss, and lostDisks those with lostDisk.
	losses, lostDisks int
	// last is the end of the most advanced log.
	last Position
	// term is the highest term in their first messages. This node cannot have voted in a later one before.
	term uint64
	// lastIndex is the end of the longest log, and floor the lowest index that they all know to be committed.
	lastIndex, floor uint64
}

// census requires the caller to hold mu.
func (g *Guard) census(state State) census {
	voters := g.newestVoters(state)
	c := census{voters: len(voters), quorum: len(voters)/2 + 1, floor: g.floor.Index}
	for _, id := range voters {
		m := &message{Last: state.Last, Loss: g.verdict.Loss, Floor: g.floor.Index}
		if id != g.id {
			p := g.peer(id)
			m, c.term = p.last, max(c.term, p.firstTerm)
		}
		if m == nil {
			c.missing = append(c.missing, id)
			continue
		}
		if m.Loss != "" {
			c.losses++
		}
		if m.Loss == lostDisk {
			c.lostDisks++
		}
		if c.last.before(m.Last) {
			c.last = m.Last
		}
		c.lastIndex, c.floor = max(c.lastIndex, m.Last.Index), min(c.floor, m.Floor)
	}
	return c
}

// newestVoters returns the voters according to the most advanced log, because this node's own configuration
// may have been rolled back too. The caller must hold mu.
func (g *Guard) newestVoters(state State) []string {
	last, voters := state.Last, state.voters()
	for _, p := range g.peers {
		if p.last != nil && last.before(p.last.Last) {
			last, voters = p.last.Last, p.last.Voters
		}
	}
	return voters
}

func (g *Guard) isOnlyVoter(state State) bool { return slices.Equal(state.voters(), []string{g.id}) }

// stopIfHopeless stops a node that no leader can ever bring up to date. The caller must hold mu.
func (g *Guard) stopIfHopeless(state State) {
	var source, detail string
	c := g.census(state)
	switch {
	case !g.surveyed, state.Leader != "", c.voters == 0, len(c.missing) > 0:
	case c.lastIndex < c.floor:
		source, detail = g.floor.Source, fmt.Sprintf("%s, but no voter has more than index %d", g.floor.Detail, c.lastIndex)
	case g.verdict.Loss == lostDisk && c.lostDisks >= c.quorum:
		source, detail = sourcePeer, fmt.Sprintf("%d of %d voters have been reverted; this one had reached %v, and its log ends at %v",
			c.lostDisks, c.voters, g.verdict.Owed.Committed, state.Last)
	}
	switch {
	case source == "":
		g.hopelessSince = time.Time{}
	case c.voters > 1 && g.hopelessSince.IsZero():
		g.hopelessSince = time.Now()
	case c.voters == 1 || time.Since(g.hopelessSince) >= hopelessAfter:
		g.stop(source, detail)
	}
}

// checkOwnLeadership stops a leader that lacks a committed index. A leader that was deposed without knowing it
// lacks one too, so it must first commit an entry.
func (g *Guard) checkOwnLeadership() {
	g.mu.Lock()
	floor := g.floor
	g.mu.Unlock()
	state := g.config.Host.State()
	if state.Leader != g.id || state.Last.Index >= floor.Index || g.config.Host.Barrier() != nil || g.config.Host.State().Term != state.Term {
		return
	}
	g.update(func() {
		g.stop(floor.Source, fmt.Sprintf("%s, but this node leads with a log that ends at %v", floor.Detail, state.Last))
	})
}
