package backup

import (
	"context"
	"errors"
	"net/url"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// HF-10.9
func TestUnreadableStorePreventsBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(context.Context, *url.URL) (store.Store, error) {
			<-t.Context().Done()
			return nil, errors.New("the test has ended")
		}
		start := time.Now()
		wantError(t, CheckUnused(t.Context(), "s3://backups", hang), "cannot be read")
		if waited := time.Since(start); waited != unusedCheckTimeout {
			t.Errorf("waited %v, want %v", waited, unusedCheckTimeout)
		}
		dir := t.TempDir()
		wantError(t, CheckUnused(t.Context(), filepath.Join(dir, "unmounted"), nil), "create the directory")
		check(t, CheckUnused(t.Context(), dir, nil))
		file := newFixture(t, "c1", dir).base()
		wantError(t, CheckUnused(t.Context(), dir, nil), "has backups of cluster c1")
		wantError(t, CheckUnused(t.Context(), file, nil), "cannot be read")
	})
}
