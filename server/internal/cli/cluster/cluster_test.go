package cluster

import (
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// HF-15.8: cleared fields must not be printed as if they were zero.
func TestRedactedStatusIsPrinted(t *testing.T) {
	var out strings.Builder
	if err := printStatus(&cmdutil.Env{Stdout: &out}, redact.Status(&holdfastv1.GetStatusResponse{})); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "monitor action") || strings.Contains(got, "0 sessions") {
		t.Errorf("got %q, want a mention of the monitor action and no counts", got)
	}
}
