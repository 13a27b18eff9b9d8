package cli

import (
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// HF-15.8: cleared fields must not be printed as if they were zero.
func TestRedactedEntriesArePrinted(t *testing.T) {
	var out strings.Builder
	a := &app{stdout: &out}
	const mode = holdfastv1.Mode_MODE_EXCLUSIVE
	step := &holdfastv1.WaitStep{Distance: 1, Blocker: &holdfastv1.Blocker{Name: redact.Name, Mode: mode}}
	if err := a.printExplanation(&holdfastv1.ExplainWaitResponse{Waiting: true, Steps: []*holdfastv1.WaitStep{step}}); err != nil {
		t.Fatal(err)
	}
	if err := a.printStatus(redact.Status(&holdfastv1.GetStatusResponse{})); err != nil {
		t.Fatal(err)
	}
	got := out.String() + formatCycle(&holdfastv1.Cycle{Steps: []*holdfastv1.CycleStep{{Name: redact.Name, Mode: mode}}})
	for _, want := range []string{"  $redacted (X): a lock that you may not read\n", "monitor action", "another owner waits for $redacted (X)"} {
		if !strings.Contains(got, want) || strings.Contains(got, "0 sessions") {
			t.Errorf("got %q, want %q and no counts", got, want)
		}
	}
}
