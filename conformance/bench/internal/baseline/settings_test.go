package baseline

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The server's settings are in an internal package, so this test searches its source.
func TestSettingsMatchServer(t *testing.T) {
	space := regexp.MustCompile(`\s+`)
	var source strings.Builder
	for _, name := range []string{"timing.go", "logstore/database.go", "transport/transport.go"} {
		text, err := os.ReadFile(filepath.Join("../../../../server/internal/raftnode", name))
		if err != nil {
			t.Fatal(err)
		}
		source.WriteString(space.ReplaceAllString(string(text), " "))
	}
	for _, line := range []string{
		"Heartbeat: 600 * time.Millisecond,", "Election: 600 * time.Millisecond,", "Lease: 600 * time.Millisecond,",
		"Commit: 15 * time.Millisecond,", "maxAppendEntries = 64", "c.MaxAppendEntries = maxAppendEntries",
		"c.BatchApplyCh = false", "Timeout = 2 * time.Second", "PoolSize = 3", "MaxRPCsInFlight: 1,",
		"NoFreelistSync: true,",
	} {
		if !strings.Contains(source.String(), line) {
			t.Errorf("raftnode no longer contains %q: update settings.go to match", line)
		}
	}
}
