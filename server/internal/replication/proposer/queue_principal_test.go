package proposer

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-15.2: knowing a session's ID is not enough to crowd out its renewals.
func TestOtherPrincipalCannotFillSessionQueue(t *testing.T) {
	p := New(Config{MaxSessionCommands: 1})
	p.isLeader = true
	renewal := func(principal string) *call {
		return newCall(Batch{Session: 1, Commands: []lockcmd.Command{&lockcmd.RenewSession{Principal: principal, Session: 1}}})
	}
	p.queue.push(renewal("token:intruder"), time.Time{})
	if p.admit(renewal("token:intruder")) == nil {
		t.Error("a full queue accepted a command")
	}
	if err := p.admit(renewal("token:billing")); err != nil {
		t.Errorf("the owner's renewal was rejected: %v", err)
	}
}
