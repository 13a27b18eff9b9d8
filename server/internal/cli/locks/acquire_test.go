package locks

import (
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

func TestTryLockNamesTheGracePeriod(t *testing.T) {
	err := reportNotAcquired(&cmdutil.Env{Stderr: new(strings.Builder)}, "a", &holdfastv1.AcquireResponse{
		Outcome: holdfastv1.Outcome_OUTCOME_HELD, Blockers: []*holdfastv1.Blocker{{Kind: holdfastv1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD}},
	})
	if e := exit.From(err); e.Code != exit.NotAcquired || !strings.Contains(e.Message, "grace period") {
		t.Errorf("got %+v", e)
	}
}
