package raftnode

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// Some tests block the FSM or Raft's main loop during shutdown; see Node.barrier.
		goleak.IgnoreAnyFunction("github.com/holdfast-dev/holdfast/server/internal/replication/raftnode.(*Node).barrier.func1"),
		// bbolt leaks this goroutine when it panics on a corrupt file.
		goleak.IgnoreAnyFunction("go.etcd.io/bbolt.(*DB).freepages.func2"))
}

// testWithKnownLeak is like synctest.Test, but lets goroutines remain blocked. TestMain still rejects
// those that it does not list.
func testWithKnownLeak(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "main bubble goroutine has exited") {
			panic(r)
		}
	}()
	synctest.Test(t, test)
}
