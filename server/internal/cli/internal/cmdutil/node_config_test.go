package cmdutil

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

func TestNodeConfigAcceptsAFileThatLeavesTLSToFlags(t *testing.T) {
	for _, auth := range []string{"{admin_token_file: admin.token}", "{enabled: true, admin_token_file: admin.token}"} {
		path := filepath.Join(t.TempDir(), "holdfast.yaml")
		if err := os.WriteFile(path, []byte("{dir: data, encryption: {key: encryption.key}, auth: "+auth+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("HOLDFAST_CONFIG", path)
		settings, _, err := NodeConfig(new(cobra.Command))
		if err != nil {
			t.Fatalf("auth: %s: %v", auth, err)
		}
		if got := settings.Encryption.Key; got != "encryption.key" {
			t.Errorf("auth: %s: got the key %q, want encryption.key", auth, got)
		}
	}
}
