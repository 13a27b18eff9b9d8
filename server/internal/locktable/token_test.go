package locktable_test

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-6.2, HF-6.3: whatever the clock reads, tokens have 16 digits, are below 2^53, and leave room for a recovery.
func TestBootstrapFloor(t *testing.T) {
	const lowest = 1767225600_000000
	for clock, want := range map[string]uint64{
		"2027-01-04T08:00:00.25Z":     1799049600_250000,
		"2152-10-03T07:06:39.999999Z": 5767225599_999999,
		"2152-10-03T07:06:40Z":        lowest,
		"2300-01-01T00:00:00Z":        lowest,
		"2025-12-31T23:59:59Z":        lowest,
		"1970-01-01T00:00:00Z":        lowest,
		"1601-01-01T00:00:00Z":        lowest,
	} {
		now, err := time.Parse(time.RFC3339, clock)
		if err != nil {
			t.Fatal(err)
		}
		floor, ok := lockcmd.BootstrapFloor(now.UnixMicro())
		table := locktable.New()
		table.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "c", TokenFloor: floor}}})
		if floor != want || ok != (want != lowest) || table.MinNextEpoch() > lockcmd.MaxEpoch {
			t.Errorf("%s: got floor %d (%t) and next epoch %d, want floor %d", clock, floor, ok, table.MinNextEpoch(), want)
		}
	}
}
