package admit

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Limits on the number of freezes (HF-28.7). An acquire scans those of its namespace.
//
// A sender's own freezes are those that it may thaw, so a team gains nothing from having several principals. Its
// own may be twice as many as remain free in a pool, and the room above the pool is kept for operators. In a namespace:
//
//	the first team                          can make 100
//	the second and the third                34 and 11, and so on up to a total of 150
//	with revoke on the whole namespace      up to a total of 175
//	with revoke on all namespaces           up to a total of 200
//
// The cluster has the same rule with 100 times the numbers, and without the third line.

// FreezeCeiling returns the total that an operator can reach, given what one team can.
func FreezeCeiling(version uint32, perTeam int) int {
	if version < lockcmd.Version3 {
		return perTeam
	}
	return 2 * perTeam
}

// teamFreezeLimit returns the total that a team can reach, given the freezes that it may not thaw.
func teamFreezeLimit(perTeam, others int) int {
	pool := perTeam * 3 / 2
	return pool - max(0, pool-others)/3
}

// foreignFreezes counts the freezes of a namespace that access does not allow to thaw.
func foreignFreezes(st *state.State, access *policy.Access, namespace string) (n int) {
	st.Meter.Add(len(st.Freezes[namespace]))
	for _, f := range st.Freezes[namespace] {
		if !access.Allows(policy.Revoke, namespace, f.Prefix) {
			n++
		}
	}
	return n
}

// Freeze checks that the sender has room for another freeze.
func Freeze(st *state.State, c *lockcmd.Freeze) *Rejection {
	inNamespace, inCluster := FreezeCeiling(st.BatchVersion, lockcmd.MaxFreezesPerNamespace), FreezeCeiling(st.BatchVersion, lockcmd.MaxFreezes)
	if access := st.AccessOf(c.Sender()); st.BatchVersion >= lockcmd.Version3 && !access.Allows(policy.Revoke, policy.Wildcard, "") {
		inNamespace, inCluster = lockcmd.MaxFreezesPerNamespace*7/4, lockcmd.MaxFreezes
		if !access.Allows(policy.Revoke, c.Namespace, "") {
			inNamespace = teamFreezeLimit(lockcmd.MaxFreezesPerNamespace, foreignFreezes(st, access, c.Namespace))
		}
		if st.FreezeCount >= lockcmd.MaxFreezes { // below that, the result does not matter
			others := 0
			for namespace := range st.Freezes {
				others += foreignFreezes(st, access, namespace)
			}
			inCluster = teamFreezeLimit(lockcmd.MaxFreezes, others)
		}
	}
	limit := inNamespace
	if len(st.Freezes[c.Namespace]) < inNamespace {
		if st.FreezeCount < inCluster {
			return nil
		}
		limit = inCluster
	}
	return &Rejection{Reason: lockcmd.QuotaExceeded, Limit: uint32(limit)}
}
