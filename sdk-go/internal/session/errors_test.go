package session

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestEveryEndReasonMapsToLossReason(t *testing.T) {
	want := map[string]LossReason{
		"RELEASED": LostClosed, "CLOSED": LostClosed, "ABANDONED": LostExpired,
		"SESSION_EXPIRED": LostExpired, "LEASE_EXPIRED": LostExpired, "MAX_HOLD_REACHED": LostExpired,
		"REVOKED": LostRevoked, "DEADLOCK_VICTIM": LostVictim, "RESTORED": LostForked, "MOVED": LostRevoked,
	}
	for n := range v1.EndReason_name {
		r := v1.EndReason(n)
		if r == v1.EndReason_END_REASON_UNSPECIFIED {
			continue
		}
		if got := LossReasonOf(r); got != want[strings.TrimPrefix(r.String(), "END_REASON_")] {
			t.Errorf("%s: %q", r, got)
		}
	}
}
