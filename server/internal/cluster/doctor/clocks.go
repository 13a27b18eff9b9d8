package doctor

import (
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxClockSkew exceeds the error of a measurement, which is at most the timeout of a poll. The alert rules use the
// same value.
const maxClockSkew = 2 * time.Second

// clocks compares each member's clock, and the fencing token counter, with the median clock (HF-6.5).
func (e *exam) clocks() bool {
	members := slices.DeleteFunc(e.responding(), func(m *v1.Member) bool { return m.GetClockOffset() == nil }) // an older build
	if len(members) == 0 {
		return false
	}
	var offsets []time.Duration
	for _, m := range members {
		offsets = append(offsets, m.GetClockOffset().AsDuration())
	}
	slices.Sort(offsets)
	median := offsets[(len(offsets)-1)/2]
	for _, m := range members {
		skew, direction := m.GetClockOffset().AsDuration()-median, "ahead of"
		if skew < 0 {
			direction = "behind"
		}
		if skew.Abs() > maxClockSkew {
			e.report(Warning, "synchronize the clocks of all members, for example with NTP",
				"the clock of %s is %s %s the median of the members", m.GetNodeId(), skew.Abs().Round(time.Second), direction)
		}
	}
	if lead := e.status.GetTokenLead(); lead != nil && lead.AsDuration()-median > maxClockSkew {
		e.report(Warning, "correct the clocks if they are slow; otherwise wait, and meanwhile do not revert a disk or create the cluster anew",
			"fencing tokens are %s ahead of the clock, so they could fall after a loss of data", (lead.AsDuration() - median).Round(time.Second))
	}
	return true
}
