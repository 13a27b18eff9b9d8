package checker

import (
	"fmt"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func formatEvent(e *v1.WatchLocksResponse) string {
	var b strings.Builder
	fmt.Fprintf(&b, "T=%d #%d.%d %s", e.GetStamp().GetTimeMs(), e.GetStamp().GetIndex(), e.GetStamp().GetOffset(),
		strings.ToLower(strings.TrimPrefix(e.GetKind().String(), "LOCK_EVENT_KIND_")))
	for _, c := range e.GetClaims() {
		fmt.Fprintf(&b, " %s:%s", c.GetName(), ModeName(c.GetMode()))
	}
	fmt.Fprintf(&b, " session %d", e.GetSessionId())
	if e.GetOwner() != "" {
		fmt.Fprintf(&b, " owner %s", e.GetOwner())
	}
	if e.GetGrantId() != 0 {
		fmt.Fprintf(&b, " grant %d token %d", e.GetGrantId(), e.GetToken())
	}
	if parents := e.GetParentGrantIds(); len(parents) > 0 {
		fmt.Fprintf(&b, " parents %v", parents)
	}
	if e.GetOutcome() != v1.Outcome_OUTCOME_UNSPECIFIED {
		fmt.Fprintf(&b, " %s", strings.TrimPrefix(e.GetOutcome().String(), "OUTCOME_"))
	}
	if e.GetEnded() != v1.EndReason_END_REASON_UNSPECIFIED {
		fmt.Fprintf(&b, " (%s)", strings.TrimPrefix(e.GetEnded().String(), "END_REASON_"))
	}
	return b.String()
}
