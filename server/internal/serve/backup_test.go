package serve

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
)

// HF-24.5
func TestUnmountedStoreIsAnOutage(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		root, away := memdir.New(t), filepath.Join(memdir.New(t), "away")
		w := startWard(t, 1, func(w *ward) { w.nodes[0].Backup.URL = root + "/" })
		node := w.nodes[0]
		write := func() {
			w.openSessions(3)
			time.Sleep(2 * node.Backup.ArchiveInterval)
			synctest.Wait()
		}
		write()
		w.must(os.Rename(root, away))
		write()
		if _, err := os.Stat(root); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("the store's directory: got %v, want %v", err, fs.ErrNotExist)
		}
		if got := node.server.backups.Status().GetError(); !strings.Contains(got, "is missing") {
			t.Errorf("got the error %q in the status, want the missing directory", got)
		}
		w.must(os.Rename(away, root))
		applied := node.server.node.AppliedIndex()
		write()

		location, err := store.Parse(root)
		w.must(err)
		repo, err := backup.Open(t.Context(), location, nil)
		w.must(err)
		timelines, err := repo.List(t.Context())
		w.must(err)
		if got := timelines[0].Windows; len(got) != 1 || got[0].To.Index <= applied {
			t.Errorf("got the restorable ranges %v, want one that ends after index %d", got, applied)
		}
	})
}
