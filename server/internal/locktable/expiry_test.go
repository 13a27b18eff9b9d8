package locktable_test

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-2.8: leases with the same deadline end in grant ID order, across many batches.
func TestSimultaneousLeaseExpiryOrder(t *testing.T) {
	const leases = tabletest.ManyGrants + 2000
	f, ended := newFixtureWithLeases(tabletest.Day/2, leases), lockcmd.GrantID(0)
	f.LastIndex = tabletest.Day / 2
	for more := true; more; more = f.State().HasBacklog() {
		for _, e := range f.Send(nil).Events {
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
