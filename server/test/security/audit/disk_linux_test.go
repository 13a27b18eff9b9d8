package audit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/test/smalldisk"
)

// fill uses up the disk, and returns a function that frees the space.
func fill(t *testing.T, disk string) (free func()) {
	path := filepath.Join(disk, "filler")
	if err := os.WriteFile(path, make([]byte, smalldisk.Bytes+1), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want a full disk", err)
	}
	return func() { check(t, os.Remove(path)) }
}

// HF-17.6
func TestFullDisk(t *testing.T) {
	disk := smalldisk.New(t)
	dir := filepath.Join(disk, "audit")
	c := startCluster(t, 1, "--audit-dir", dir, "--snapshot-bytes=1048576", "--trailing=8")
	node := c.Nodes[0]
	held, err := c.billing.Lock("payments/held").Acquire(c.ctx)
	check(t, err)
	var names []holdfast.Lockable // each grant of these adds about 30 KiB of records
	for i := range 64 {
		names = append(names, c.billing.Lock(fmt.Sprintf("payments/%d%s", i, strings.Repeat("x", 200))))
	}
	grants := 1 // held
	cycle := func(ctx context.Context) error {
		return c.billing.All(names...).Do(ctx, func(context.Context, *holdfast.Handle) error {
			grants++
			return nil
		})
	}

	// A short outage does not affect clients.
	free := fill(t, disk)
	check(t, cycle(c.ctx))
	c.eventually("a write failure", func() bool { return c.hasMetric(node, "holdfast_audit_write_failing 1") })
	check(t, cycle(c.ctx))
	free()
	c.eventually("recovery", func() bool { return c.hasMetric(node, "holdfast_audit_write_failing 0") })

	// A long one stops the node, and the client continues after the restart.
	free = fill(t, disk)
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 1300 && err == nil; i++ {
			err = cycle(c.ctx)
		}
		done <- err
	}()
	select {
	case <-node.Exited():
	case err := <-done:
		t.Fatalf("the node did not stop (client error: %v)", err)
	}
	wantMatches(t, node.LogTail(), "buffer is full: .*no space left", "hint: free space")
	free()
	c.restart(node)
	check(t, <-done)
	check(t, held.Release(c.ctx))

	c.Stop(c.ctx)
	c.run(0, "audit", "verify", dir, "--public-key", filepath.Join(node.Dir, "audit.pub"))
	if got := len(grantsIn(t, dir)); got != grants {
		t.Errorf("got %d recorded grants, want %d", got, grants)
	}
}
