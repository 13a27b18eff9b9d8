package backup

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// HF-24.5
func TestHungStoreDoesNotPreventBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(context.Context, *url.URL) (store.Store, error) {
			<-t.Context().Done()
			return nil, errors.New("the test has ended")
		}
		start := time.Now()
		if err := CheckUnused(t.Context(), "s3://backups", hang, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(start); waited != unusedCheckTimeout {
			t.Errorf("waited %v, want %v", waited, unusedCheckTimeout)
		}
	})
}
