package rollback

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	// exchangeInterval is the time between exchanges with a voter, and so bounds the age of a record.
	exchangeInterval = time.Second
	// retryInterval replaces it while an election may depend on the answer.
	retryInterval   = 50 * time.Millisecond
	exchangeTimeout = 2 * time.Second
	// unsupportedInterval replaces it for a peer of an earlier version, which logs every attempt.
	unsupportedInterval = time.Minute
	// briefTimeout is how long an exchange may delay a shutdown or the installation of a snapshot.
	briefTimeout = 250 * time.Millisecond
	// joinTimeout is how long the only voter waits for unreachable addresses in Config.Join. It covers a
	// supervisor that starts the other nodes a little later.
	joinTimeout = 3 * time.Second
)

// message is the request and the response of an exchange. It is encoded as JSON, so that it can gain fields.
type message struct {
	Node string `json:"node"`
	// To is empty if the sender does not know whom it has dialed.
	To string `json:"to,omitempty"`
	history
	// Last, Voters, Loss and Floor describe the sender for census.
	Last   Position `json:"last"`
	Voters []string `json:"voters"`
	Loss   loss     `json:"loss,omitempty"`
	Floor  uint64   `json:"floor,omitempty"`
	// You is the sender's record of the receiver.
	You record `json:"you,omitzero"`
	// Judged is set once the sender's current run has seen the receiver's record of it, and may replace that record.
	Judged bool `json:"judged,omitempty"`
}

// peer is what this run knows about another node.
type peer struct {
	last        *message  // nil until the first
	firstTerm   uint64    // in the first message
	judged      bool      // this node has seen the peer's record of it
	unsupported bool      // the peer runs a version without records
	failed      bool      // the last exchange
	busy        bool      // an exchange is in flight
	started     time.Time // of the last exchange
	heardAt     time.Time
	sentLoss    loss // in the last exchange that succeeded
}

// consulted reports whether this node has all the evidence that the peer can give.
func (p *peer) consulted() bool { return p.judged || p.unsupported }

// peer requires the caller to hold mu.
func (g *Guard) peer(id string) *peer {
	if g.peers[id] == nil {
		g.peers[id] = &peer{}
	}
	return g.peers[id]
}

// compose returns a message for the given node. The caller must hold mu.
func (g *Guard) compose(to string, state State) []byte {
	if state.Term > g.progress.Own.Term {
		g.progress.Own.Term = state.Term
		g.progressChanged()
	}
	g.sent++
	own := g.ownHistory()
	own.Own.Address, own.Own.Sent = state.Address, g.sent
	b, _ := json.Marshal(message{ // cannot fail for these types
		Node: g.id, To: to, history: own, Last: state.Last, Voters: state.voters(), Loss: g.verdict.Loss, Floor: g.floor.Index,
		You: g.progress.Members[to], Judged: to != "" && g.peer(to).judged && g.isOnlyProcess(),
	})
	return b
}

// receive judges a message, and then records the sender's progress. It returns the sender's ID, which is empty
// if the message is malformed or comes from a process that has been replaced, and a response.
func (g *Guard) receive(b []byte) (from string, response []byte) {
	m := new(message)
	if json.Unmarshal(b, m) != nil || m.Node == "" || len(m.Own.Runs) == 0 {
		return "", nil
	}
	state := g.config.Host.State()
	from = m.Node
	g.update(func() {
		old := g.progress.Members[m.Node]
		switch {
		case m.Node == g.id: // a probe, or this node's own address in Config.Join
			response = g.compose("", state)
			return
		case old.hasReplaced(m.Own.lastRun()):
			from, response = "", g.compose(m.Node, state)
			return
		}
		p := g.peer(m.Node)
		if p.last == nil {
			p.firstTerm = m.Own.Term
		}
		p.last, p.unsupported, p.heardAt = m, false, time.Now()
		p.judged = p.judged || m.To == g.id
		g.judge(m, state)
		response = g.compose(m.Node, state)
		// The record of an earlier run is evidence, which must reach the new run before it is replaced.
		if datadir.KindOf(m.Node) == datadir.Regular && (m.Judged || old.lastRun() == m.Own.lastRun()) {
			g.progress.Members[m.Node] = old.updated(m.Own)
			g.progressChanged()
		}
	})
	return from, response
}

// Respond serves an exchange that another node has started. It returns nil for a malformed request.
func (g *Guard) Respond(request []byte) []byte {
	_, response := g.receive(request)
	return response
}

// claim reports whether an exchange with a member may start, and if so marks one as in flight. The caller must
// hold mu, and then call exchange.
func (g *Guard) claim(member Member, now time.Time) bool {
	p := g.peer(member.ID)
	wait := retryInterval
	if p.unsupported {
		wait = unsupportedInterval
	}
	if p.busy || now.Sub(p.started) < wait || member.ID == g.id || g.lifetime.Err() != nil {
		return false
	}
	p.busy, p.started = true, now
	return true
}

// exchange performs the exchange that claim has allowed.
func (g *Guard) exchange(member Member) {
	sent, err := g.call(member, exchangeTimeout)
	g.update(func() {
		p := g.peer(member.ID)
		p.busy, p.failed = false, err != nil
		if err == nil {
			p.sentLoss = sent
		}
		if errors.Is(err, errors.ErrUnsupported) {
			p.unsupported, p.last = true, nil
		}
	})
}

// call sends a message and processes the response. It returns the loss that the message declared.
func (g *Guard) call(member Member, timeout time.Duration) (loss, error) {
	state := g.config.Host.State()
	g.mu.Lock()
	request, sent := g.compose(member.ID, state), g.verdict.Loss
	g.mu.Unlock()
	response, err := g.config.Exchange(member.ID, member.Address, request, timeout)
	if err != nil {
		return "", err
	}
	if from, _ := g.receive(response); from == "" {
		return "", errors.New("unusable response")
	}
	return sent, nil
}

// Refresh exchanges messages with one member, for at most 250ms.
func (g *Guard) Refresh(id string) {
	g.callBriefly(func(m Member, _ *peer) bool { return m.ID == id })
}

// RefreshAll exchanges messages with the reachable voters, for at most 250ms. A node calls it before it stops,
// so that the records on both sides are exact.
func (g *Guard) RefreshAll() {
	g.callBriefly(func(m Member, p *peer) bool {
		return m.Voter && (!p.failed || p.heardAt.After(p.started) || g.verdict.Diverged != "")
	})
}

// callBriefly calls match with mu held.
func (g *Guard) callBriefly(match func(Member, *peer) bool) {
	var wg sync.WaitGroup
	for _, member := range g.config.Host.State().Members {
		g.mu.Lock()
		p := g.peer(member.ID)
		skip := member.ID == g.id || p.unsupported || !match(member, p)
		g.mu.Unlock()
		if !skip {
			wg.Go(func() { _, _ = g.call(member, briefTimeout) }) // the periodic exchange is the fallback
		}
	}
	wg.Wait()
}

// survey asks all members once, and then lets the node take part in elections. A member that is slower than
// Config.SurveyTimeout is still consulted before any ballot with it.
func (g *Guard) survey() {
	started, state := time.Now(), g.config.Host.State()
	g.update(func() {
		for _, member := range state.Members {
			if g.claim(member, started) {
				g.tasks.Go(func() { g.exchange(member) })
			}
		}
	})
	if g.isOnlyVoter(state) && !g.fresh {
		// The configuration may date from before the node had peers.
		g.askJoinAddresses()
		sleep(g.unproven, g.config.Listen-time.Since(started))
	}
	_ = g.await(max(g.config.SurveyTimeout-time.Since(started), 0), func(State) error {
		if slices.ContainsFunc(state.Members, func(m Member) bool { p := g.peer(m.ID); return p.busy && !p.failed && !p.consulted() }) {
			return ErrSurveying
		}
		return nil
	})
	g.update(func() { g.surveyed = true })
}

// askJoinAddresses asks each node in Config.Join until it responds, for at most joinTimeout.
func (g *Guard) askJoinAddresses() {
	ctx, cancel := context.WithTimeout(g.unproven, joinTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	var wg sync.WaitGroup
	for _, entry := range g.config.Join {
		wg.Go(func() {
			answered := map[string]bool{}
			for ctx.Err() == nil {
				var round sync.WaitGroup
				addresses := slices.DeleteFunc(g.config.Resolve(ctx, entry), func(a string) bool { return answered[a] })
				errs := make([]error, len(addresses))
				for i, address := range addresses {
					round.Go(func() { _, errs[i] = g.call(Member{Address: address}, time.Until(deadline)) })
				}
				round.Wait()
				for i, address := range addresses {
					answered[address] = errs[i] == nil || errors.Is(errs[i], errors.ErrUnsupported)
				}
				if allFamilyAnswered(answered) {
					return
				}
				sleep(ctx, 4*retryInterval)
			}
		})
	}
	wg.Wait()
}

// allFamilyAnswered reports whether all IPv4 or all IPv6 addresses of a name have answered, since nodes often
// listen on only one address family.
func allFamilyAnswered(answered map[string]bool) bool {
	silent := map[bool]bool{} // by whether the family is IPv6
	for address, ok := range answered {
		isIPv6 := address[0] == '['
		silent[isIPv6] = silent[isIPv6] || !ok
	}
	return slices.Contains(slices.Collect(maps.Values(silent)), false)
}

// startExchanges starts the exchanges with voters that are due. If urgent is set, an election may be waiting
// for them. An idle cluster needs none. The caller must hold mu.
func (g *Guard) startExchanges(state State, urgent bool) {
	now := time.Now()
	for _, member := range state.Members {
		p, known := g.peer(member.ID), g.progress.Members[member.ID]
		unsettled := !p.consulted() || p.failed || p.sentLoss != g.verdict.Loss || p.last != nil && p.last.Loss != "" ||
			g.verdict.Loss != "" || state.Last.Index < g.floor.Index || g.isUnrecorded(p)
		outdated := !g.progress.Own.within(known.Term, known.Committed) || state.Term > known.Term || p.last == nil || p.last.Own.lastRun() != known.lastRun()
		due := urgent && unsettled || (urgent || unsettled || outdated) && now.Sub(p.started) >= exchangeInterval-retryInterval
		if member.Voter && due && g.claim(member, now) {
			g.tasks.Go(func() { g.exchange(member) })
		}
	}
}

// isUnrecorded reports whether a peer's last message lacked a record of the current run. The caller must hold mu.
func (g *Guard) isUnrecorded(p *peer) bool {
	return datadir.KindOf(g.id) == datadir.Regular && p.last != nil && p.last.You.lastRun() != g.thisRun()[0].ID
}

// forgetFormerMembers drops the records of removed nodes. The caller must hold mu.
func (g *Guard) forgetFormerMembers(state State) {
	isFormer := func(id string) bool {
		return !slices.ContainsFunc(state.Members, func(m Member) bool { return m.ID == id })
	}
	maps.DeleteFunc(g.progress.Members, func(id string, _ record) bool { return isFormer(id) })
	maps.DeleteFunc(g.peers, func(id string, p *peer) bool { return isFormer(id) && !p.busy })
}
