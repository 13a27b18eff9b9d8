package majority

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
	"github.com/holdfast-dev/holdfast/server/test/smalldisk"
)

// HF-23.5: the disk fills up at each file in turn. The data directory is a mount point.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	_, n := stoppedNode(t)
	dir := smalldisk.New(t)
	check(t, os.CopyFS(dir, os.DirFS(n.Dir)))
	before, filler := encryptiontest.HashFiles(t, dir), filepath.Join(dir, "filler")
	if err := os.WriteFile(filler, make([]byte, smalldisk.Bytes), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want a full disk", err)
	}
	full, err := os.Stat(filler)
	check(t, err)
	for _, freeKiB := range []int64{0, 4, 8, 12, 16, 20, 40, 256} {
		check(t, os.Truncate(filler, full.Size()-freeKiB<<10))
		mustRefuse(t, "no space left on device", dir)
	}
	check(t, os.Remove(filler))
	if !maps.Equal(before, encryptiontest.HashFiles(t, dir)) {
		t.Fatal("a failed recovery changed the directory")
	}
	expectText(t, mustRecover(t, dir), "1 grants")
}
