package locks

import (
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// HF-4.14
func TestOnlyContentionExitsWith75(t *testing.T) {
	contention := map[string]bool{"HELD": true, "WAIT_LIMIT_REACHED": true, "DEADLOCK_VICTIM": true}
	check := func(command, reason string, err error) {
		t.Helper()
		if code := exit.From(err).Code; code == exit.OK || (code == exit.NotAcquired) != contention[reason] {
			t.Errorf("%s exits with %d after %s", command, code, reason)
		}
	}
	for name, number := range holdfastv1.Outcome_value {
		reason, res := strings.TrimPrefix(name, "OUTCOME_"), &holdfastv1.AcquireResponse{Outcome: holdfastv1.Outcome(number)}
		check("acquire", reason, reportNotAcquired(&cmdutil.Env{}, "a", res))
		check("acquire -o json", reason, reportNotAcquired(&cmdutil.Env{Format: output.JSON, Stdout: new(strings.Builder)}, "a", res))
		check("lock", reason, &holdfast.Error{Reason: holdfast.Reason(reason)})
	}
	for name := range holdfastv1.ErrorReason_value {
		reason := strings.TrimPrefix(name, "ERROR_REASON_")
		check("lock", reason, &holdfast.Error{Reason: holdfast.Reason(reason)})
	}
}
