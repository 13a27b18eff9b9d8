package holdfast

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPartitionOfAcceptsOnlyCanonicalNames(t *testing.T) {
	g := &Group{name: "g", partitions: 12}
	if partition, ok := g.partitionOf("g/parts/11"); !ok || partition != 11 {
		t.Errorf("partitionOf = %d, %v; want 11", partition, ok)
	}
	for _, name := range []string{"", "3", "g/parts", "g/parts/12", "g/parts/-1", "g/parts/03", "g/parts/+3", "g/parts/3/4", "h/parts/3"} {
		if partition, ok := g.partitionOf(name); ok {
			t.Errorf("%q is partition %d, want none", name, partition)
		}
	}
}

// HF-11.43
func TestMembershipChangesAreDebounced(t *testing.T) {
	for changes, want := range map[int]time.Duration{1: time.Second, 3: 2 * time.Second, 100: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m, start := &member{settled: time.NewTimer(maxTimeout)}, time.Now()
			for left, settled := changes, false; !settled; left-- {
				if left > 0 {
					m.membershipChanged()
				}
				select {
				case <-time.After(time.Second / 2):
				case <-m.settled.C:
					settled = true
				}
			}
			if got := time.Since(start); got != want {
				t.Errorf("%d changes applied after %v, want %v", changes, got, want)
			}
		})
	}
}
