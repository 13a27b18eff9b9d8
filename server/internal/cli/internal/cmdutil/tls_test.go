package cmdutil

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

func TestHintExplainsTLSAlert(t *testing.T) {
	for alert, want := range map[tls.AlertError]string{45: "web.crt has expired", 48: "does not trust the CA", 120: "not the peer port"} {
		flags := &tlsFlags{certFile: "web.crt"}
		err := flags.improveHint(exit.Errorf(exit.Failed, exit.UnreachableHint, "remote error: %v", alert), false)
		if got := exit.From(err).Hint; !strings.Contains(got, want) {
			t.Errorf("%v: got hint %q, want %q", alert, got, want)
		}
	}
}
