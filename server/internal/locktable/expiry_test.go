package locktable

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-2.8: leases with the same deadline end in grant ID order, across many batches.
func TestSimultaneousLeaseExpiryOrder(t *testing.T) {
	const leases = manyGrants + 2000
	f, ended := newFixtureWithLeases(day/2, leases), lockcmd.GrantID(0)
	f.index = day / 2
	for more := true; more; more = f.hasBacklog() {
		for _, e := range f.apply(nil).Events {
			ended++
			if e.Grant.ID != ended || e.Ended != lockcmd.LeaseExpired {
				t.Fatalf("expected the expiry of grant %d, got %+v", ended, e)
			}
		}
	}
	if ended != leases {
		t.Errorf("%d of %d leases expired", ended, leases)
	}
}
