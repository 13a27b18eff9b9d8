package raftnode

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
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

// A database that says it is larger than its mapping does not wipe the memory behind that.
func TestMemoryBehindTheLogIsLeftAlone(t *testing.T) {
	memory, err := unix.Mmap(-1, 0, boltInitialMmap+os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(memory) }()
	last, behind := &memory[boltInitialMmap-1], &memory[boltInitialMmap]
	*last, *behind = 1, 1
	dropPages(reflect.ValueOf(memory).Pointer(), int64(len(memory)))
	if *last != 0 || *behind != 1 {
		t.Errorf("the last byte of the mapping is %d and the one behind it %d, want 0 and 1", *last, *behind)
	}
}
