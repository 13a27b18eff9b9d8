package locktable

import "testing"

// HF-2.8 Leases that pass together end by id, whether their grants are among the latest or in the index.
func TestLeasesThatPassTogetherEndInOrder(t *testing.T) {
	const leases = manyGrants + 2000
	w, ended := leasedUntil(day/2, leases), GrantID(0)
	w.index = day / 2
	for more := true; more; more = w.hasBacklog() {
		for _, e := range w.apply(nil).Events {
			if ended++; e.Grant.ID != ended || e.Ended != LeaseExpired {
				t.Fatalf("end %d is %+v", ended, e)
			}
		}
	}
	if ended != leases {
		t.Errorf("%d of %d have ended", ended, leases)
	}
}
