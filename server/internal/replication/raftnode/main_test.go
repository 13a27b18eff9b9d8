package raftnode

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"
)

// Most tests in this package wait for disks and timers, and run in parallel. Tests with tight
// deadlines are serial. So is the bit-flip test, whose child processes would briefly inherit the
// directory locks of other tests.
func TestMain(m *testing.M) {
	flag.Parse()
	if path := os.Getenv(flippedDirEnv); path != "" {
		err := exerciseDir(path)
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitCodeOf(err))
	}
	goleak.VerifyTestMain(m,
		// Some tests block the FSM or Raft's main loop during shutdown; see Node.barrier.
		goleak.IgnoreAnyFunction("github.com/holdfast-dev/holdfast/server/internal/replication/raftnode.(*Node).barrier.func1"),
		// bbolt leaks this goroutine when it panics on a corrupt file.
		goleak.IgnoreAnyFunction("go.etcd.io/bbolt.(*DB).freepages.func2"))
}
