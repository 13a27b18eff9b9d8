package admission

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// HF-10.6: streams may displace idle connections, but must leave enough of the budget for those
// clients to reconnect and renew their sessions.
func TestReserveLeavesCapacityForConnections(t *testing.T) {
	const keepaliveConns = 5
	budget, open := NewBudget(100*CallBytes), 0
	budget.closeIdle = func() bool {
		if open == 0 {
			return false
		}
		open--
		budget.addConnections(-1)
		return true
	}
	for streams := range 100 {
		for ; open < keepaliveConns; open++ {
			if !budget.addConnections(+1) {
				t.Fatalf("connection rejected after %d stream attempts", streams)
			}
		}
		if _, rejection := budget.Reserve(t.Context(), Tenant{}); (rejection == nil) != (streams < longLivedPercent) {
			t.Errorf("stream %d: Reserve() = %v, want only the first 50 admitted", streams, rejection)
		}
	}
}
