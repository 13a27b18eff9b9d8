package history

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// HF-20.3: a crash can cut the file anywhere, including between the records of one entry.
func TestReplayFillsTornTail(t *testing.T) {
	q := Query{Name: "many", Subtree: true}
	for size := int64(0); ; size += 41 {
		n := newNode(t)
		a := n.session("a")
		n.acquireMany(a, 20, "")
		n.apply(&lockcmd.CloseSession{Session: a.Session})
		want := n.describe(n.all(q))
		n.shutDown()
		if size > n.files.bytes {
			return
		}
		check(t, os.Truncate(n.files.active.path, size))
		n.restart(0)
		n.want(q, want...)
		n.restart(len(n.entries))
		n.want(q, want...)
	}
}

// HF-20.4
func TestCorruptionBecomesGap(t *testing.T) {
	holds := []string{"3-4 a holds [x:X] released", "5-6 a holds [x:X] released", "7-8 a holds [x:X] released"}
	for name, damage := range map[string]func(*node, *block){
		"frame":   func(n *node, b *block) { n.flipBit(b.segment.path, 3) },
		"filter":  func(n *node, b *block) { n.flipBit(b.segment.path, frameBytes) },
		"records": func(n *node, b *block) { n.flipBit(b.segment.path, b.size()-9) },
	} {
		for i, span := range []string{"-4", "4-6", "6-8"} {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) {
				n := newNode(t)
				a := n.session("a")
				for range holds {
					n.cycle(a, "x", 1)
					n.restart(0) // starts a file
				}
				damage(n, n.blocks[i])
				n.restart(len(n.entries))
				n.apply()
				n.want(Query{Name: "x"}, slices.Concat(holds[:i], holds[i+1:], []string{span + " corruption"})...)
			})
		}
	}
}

// HF-20.3
func TestSizeLimit(t *testing.T) {
	n := newNode(t, func(c *Config) { c.MaxBytes = 16 << 10 })
	a := n.session("a")
	grant := n.acquire(a, lockcmd.X, "old")
	n.cycle(a, "x", 500)
	n.want(n.instant("old", 1000), "~3- a holds [old:X]")
	n.release(a, grant)
	n.restart(0)
	n.want(n.instant("old", 1000), "~3-1004 a holds [old:X] released")
	n.want(n.instant("x", 4.5), n.span(time.Time{}, n.page(Query{Name: "x"}).Oldest)+" retention")
	entries, err := os.ReadDir(n.config.Dir)
	check(t, err)
	var size int64
	for _, e := range entries {
		info, err := e.Info()
		check(t, err)
		size += info.Size()
	}
	if size > 16<<10 || size < 15<<10 {
		t.Errorf("the files have %d bytes, want just under 16 KiB", size)
	}
}

// HF-20.3
func TestAgeLimitAppliesToIdleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, func(c *Config) { c.MaxAge = time.Hour })
		n.cycle(n.session("a"), "x", 1)
		time.Sleep(59 * time.Minute)
		n.want(Query{Name: "x"}, "3-4 a holds [x:X] released")
		time.Sleep(4 * time.Minute)
		n.want(Query{Name: "x"}, "-4 retention")
		if entries, err := os.ReadDir(n.config.Dir); err != nil || len(entries) > 0 {
			t.Errorf("got files %v and error %v, want neither", entries, err)
		}
	})
}

// HF-20.5
func TestFullDiskDropsRecords(t *testing.T) {
	var spare atomic.Int64
	n := newNode(t, func(c *Config) {
		c.spareSpace = func(string) (int64, error) { return spare.Load(), nil }
	})
	a := n.session("a")
	for _, space := range []int64{0, -1 << 20, -1 << 20, 0} {
		spare.Store(space)
		n.cycle(a, "x", 1)
		n.flush()
	}
	n.restart(0)
	n.want(Query{Name: "x"}, "3-4 a holds [x:X] released", "9-10 a holds [x:X] released", "4-8 dropped")

	spare.Store(-1) // deleting the oldest file is enough
	n.cycle(a, "x", 1)
	n.flush()
	n.want(Query{Name: "x"}, "11-12 a holds [x:X] released", "-10 retention")
}

// HF-20.5
func TestStalledDiskBlocksNothing(t *testing.T) {
	resume := make(chan struct{})
	n := newNode(t, func(c *Config) { c.spareSpace = func(string) (int64, error) { <-resume; return 0, nil } })
	defer close(resume)
	n.stalled = true
	n.cycle(n.session("a"), "x", 1000)
	if err := n.Sync(); err != nil {
		t.Errorf("Sync() = %v, want nil", err)
	}
	if page := n.all(Query{Name: "x"}); len(page.Intervals) == 0 || len(page.Gaps) != 1 || page.Gaps[0].Cause != Dropped {
		t.Errorf("got %d intervals and gaps %v, want the queued intervals and dropped writes", len(page.Intervals), page.Gaps)
	}
}

// readable reports whether text can be found in the files without a key, before or after decompression.
func (n *node) readable(text string) bool {
	for _, b := range n.blocks {
		data, err := os.ReadFile(b.segment.path)
		check(n.t, err)
		records, _ := decompress(nil, data[b.offset+frameBytes+int64(b.sizes[partFilter]):b.offset+b.size()-crc32.Size])
		if bytes.Contains(records, []byte(text)) || bytes.Contains(data, []byte(text)) {
			return true
		}
	}
	return false
}

// HF-20.7
func TestEncryptionAndKeyRetirement(t *testing.T) {
	const name = "secret/secret/secret/secret/secret" // compression hides it from a search of the files
	keys := encryptiontest.NewKeyring(t)
	var n *node
	for _, cipher := range []encryption.Cipher{encryption.None, keys} {
		n = newNode(t, func(c *Config) { c.Cipher, c.MaxBytes = cipher, 128<<10 })
		n.cycle(n.session("a"), name, 50)
		if got, want := n.readable(name), cipher == encryption.None; got != want {
			t.Fatalf("the name is readable: %v, want %v", got, want)
		}
	}
	n.flipBit(n.blocks[1].segment.path, n.blocks[1].offset+frameBytes+9)
	check(t, keys.Rotate(t.Context()))
	n.cycle(n.session("b"), name, 10)
	want := n.describe(n.all(Query{Name: name}))
	inFlight := reader{codec: n.codec}
	defer inFlight.close()
	check(t, inFlight.verify(n.blocks[0]))

	check(t, n.Reencrypt(t.Context(), keys.Status().Primary))
	check(t, keys.Retire(t.Context(), keys.Status().Primary))
	check(t, inFlight.verify(n.blocks[0]))
	n.want(Query{Name: name}, want...)
	n.restart(len(n.entries))
	n.want(Query{Name: name}, want...)
	if n.readable(name) {
		t.Error("the name is readable after the rotation")
	}
}

func TestDecodeRejectsTruncatedRecord(t *testing.T) {
	e := encoder{sessions: map[lockcmd.SessionID]int{}}
	data := e.append(nil, &record{HoldRecord: lockcmd.HoldRecord{Session: 1, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}}})
	for size := 1; size <= len(data); size++ {
		if err := decodeRecords(data[:size], func(*record) {}); (err == nil) != (size == len(data)) {
			t.Errorf("%d of %d bytes: got error %v", size, len(data), err)
		}
	}
}
