//go:build soak

package raftnode

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// The target is less than one leader change in ten minutes.
var leaderLoad = flag.Duration("leader-load", 10*time.Minute, "how long TestLeaderStaysUnderFullLoad writes")

// pairsPerEntry is the number of acquire/release pairs per entry, typical of a busy proposer.
const pairsPerEntry = 256

func fullEntry(n uint64, session lockcmd.SessionID) logcodec.Entry {
	e := logcodec.Entry{Proposal: n, Version: lockcmd.MaxSemanticsVersion, Stamp: lockcmd.Millis(n)}
	request := n * pairsPerEntry * 2
	for i := range uint64(pairsPerEntry) {
		caller := lockcmd.Caller{Session: session, Request: request + i*2, Acked: request - 1}
		e.Commands = append(e.Commands, &lockcmd.Acquire{
			Caller: caller, Owner: fmt.Sprint(i),
			Claims: []lockcmd.Claim{{Name: fmt.Sprintf("orders/%d", i), Mode: lockcmd.X}},
		})
		caller.Request++
		e.Commands = append(e.Commands, &lockcmd.Release{Caller: caller, Grant: expectedGrant(n, i)})
	}
	return e
}

// expectedGrant predicts the grant ID of an acquire in fullEntry. IDs are sequential.
func expectedGrant(entry, i uint64) lockcmd.GrantID {
	return lockcmd.GrantID((entry-1)*pairsPerEntry + i + 1)
}

// Heartbeats queue behind writes, so load could cause an election. Run this test on an idle
// machine, since CPU starvation also delays heartbeats.
func TestLeaderStaysUnderFullLoad(t *testing.T) {
	if !writeAtFullLoad(t, *leaderLoad) {
		t.Fatal("the leader was replaced")
	}
}

// writeAtFullLoad keeps two entries in flight, like the proposer, on three nodes that share one
// disk. It reports whether the leader kept its term.
func writeAtFullLoad(t *testing.T, d time.Duration) bool {
	t.Helper()
	members := startMembers(nil, newSystemNode(t), newSystemNode(t), newSystemNode(t))
	defer func() {
		for _, m := range members {
			m.kill()
		}
	}()
	leader := waitForLeader(t, members)
	term := leader.Term()
	const first = 1 << 40
	err := leader.Propose(logcodec.Entry{Proposal: first, Version: lockcmd.MaxSemanticsVersion, Commands: []lockcmd.Command{
		&lockcmd.OpenSession{Namespace: "default", TTL: 86_400_000, Nonce: "load"}}}).Err()
	if err != nil {
		return false
	}
	opened, _ := leader.recorder.find(first)
	session := opened.Effects.Results[0].Session
	for _, m := range members {
		m.recorder.disable()
	}
	deadline := time.Now().Add(d)
	inFlight := make(chan *Future, 1) // the receiver holds a second future
	answered := make(chan int)
	go func() {
		n := 0
		for f := range inFlight {
			if f.Err() == nil {
				n++
			}
		}
		answered <- n
	}()
	for i := uint64(1); time.Now().Before(deadline) && leader.State() == Leader; i++ {
		inFlight <- leader.Propose(fullEntry(i, session))
	}
	close(inFlight)
	t.Logf("%d entries of %d commands in %v", <-answered, pairsPerEntry*2, d)
	stayed := leader.State() == Leader && leader.Term() == term
	waitForConvergence(t, members)
	leader.View(func(table locktable.Table) {
		if n := table.Status().Grants; n != 0 {
			t.Errorf("%d grants were not released", n)
		}
	})
	return stayed
}
