package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A snapshot without meta.crc is still in progress, so its span ends at the current time.
func TestSnapshotSpans(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"2-1234-1700000000000", "2-5678-1700000009000.tmp"} {
		if err := os.MkdirAll(filepath.Join(dir, "snapshots", name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	checksumFile, end := filepath.Join(dir, "snapshots", "2-1234-1700000000000", "meta.crc"), time.UnixMilli(1_700_000_002_500)
	if err := os.WriteFile(checksumFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(checksumFile, end, end); err != nil {
		t.Fatal(err)
	}
	all, err := snapshotSpans(dir)
	if err != nil || len(all) != 2 || all[0].To.Sub(all[0].From) != 2500*time.Millisecond || time.Since(all[1].To) > time.Minute {
		t.Errorf("got %v, %v, want one span of 2.5s and one that ends now", all, err)
	}
}
