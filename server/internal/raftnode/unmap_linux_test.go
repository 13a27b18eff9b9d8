package raftnode

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// residentOf tells how many bytes of a mapped file count as memory of this process.
func residentOf(t *testing.T, path string) int {
	t.Helper()
	all, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?s)` + regexp.QuoteMeta(path) + `\n.*?\nRss: +(\d+) kB`).FindSubmatch(all)
	if found == nil {
		t.Fatalf("%s is not mapped", path)
	}
	kib, err := strconv.Atoi(string(found[1]))
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

// A log that has been read is no memory of the node a little later, and can be read again.
func TestLogThatWasReadDoesNotStayResident(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entries, size = 256, 32 << 10
		dir := t.TempDir()
		s, err := openStore(dir, func(err error) error {
			if err != nil {
				t.Errorf("the node is stopped: %v", err)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		logs := make([]*raft.Log, entries)
		for i := range logs {
			logs[i] = &raft.Log{Index: uint64(i + 1), Data: bytes.Repeat([]byte{byte(i)}, size)}
		}
		if err := s.StoreLogs(logs); err != nil { // too much for the journal
			t.Fatal(err)
		}
		for round := range 2 {
			for _, want := range logs {
				var l raft.Log
				if err := s.GetLog(want.Index, &l); err != nil || !bytes.Equal(l.Data, want.Data) {
					t.Fatalf("round %d: entry %d is not what was written: %v", round, want.Index, err)
				}
			}
			read := residentOf(t, filepath.Join(dir, logFile))
			time.Sleep(unmapEvery)
			synctest.Wait()
			if later := residentOf(t, filepath.Join(dir, logFile)); read < entries*size || later > 0 {
				t.Errorf("round %d: %d bytes are resident after reading, and %d later", round, read, later)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * unmapEvery) // that it is closed is no damage
	})
}
