package raftnode

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if path := os.Getenv(flippedDir); path != "" {
		err := useFlipped(path)
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitCodeOf(err))
	}
	goleak.VerifyTestMain(m,
		// The database leaves it behind when it panics over a damaged file.
		goleak.IgnoreAnyFunction("go.etcd.io/bbolt.(*DB).freepages.func2"))
}
