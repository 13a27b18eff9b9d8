package membership

import (
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

// After a full restart, the new leader can take seconds to apply its log. Its followers must not
// report ready to a load balancer in that time.
func TestFollowerReadiness(t *testing.T) {
	const applied = 5000
	response := func(index uint64, takingOver bool) *peerv1.DescribeResponse {
		return &peerv1.DescribeResponse{AppliedIndex: index, TakingOver: takingOver}
	}
	up := func(index uint64, takingOver bool) peer {
		return peer{DescribeResponse: response(index, takingOver), reachable: true}
	}
	for name, test := range map[string]struct {
		leader peer
		maxLag int64
		reason string
	}{
		"caught up":      {up(applied, false), 0, ""},
		"lag at startup": {up(applied+1, false), 0, "applied index is 1 behind the leader"},
		"lag at limit":   {up(applied+maxReadyLag, false), maxReadyLag, ""},
		"lag over limit": {up(applied+maxReadyLag+1, false), maxReadyLag, "applied index is 1025 behind the leader"},
		"new leader":     {up(100, true), 0, "leader is applying entries from earlier terms"},
		"never polled":   {peer{}, 0, "leader is not responding"},
		"poll failed":    {peer{DescribeResponse: response(applied, false)}, 0, "leader is not responding"},
	} {
		if reason := test.leader.notReadyReason(applied, test.maxLag); reason != test.reason {
			t.Errorf("%s: %q, want %q", name, reason, test.reason)
		}
	}
}
