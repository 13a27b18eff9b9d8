package locktable

import (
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

// freezeCeiling returns the total that an operator can reach, given what one team can.
func freezeCeiling(version uint32, perTeam int) int {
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

// checkFreezeLimits rejects the command and returns false if its sender has no room for another freeze.
func (t *Table) checkFreezeLimits(c *lockcmd.Freeze) bool {
	inNamespace, inCluster := freezeCeiling(t.batchVersion, lockcmd.MaxFreezesPerNamespace), freezeCeiling(t.batchVersion, lockcmd.MaxFreezes)
	if access := t.accessOf(c.Sender()); t.batchVersion >= lockcmd.Version3 && !access.Allows(policy.Revoke, policy.Wildcard, "") {
		inNamespace, inCluster = lockcmd.MaxFreezesPerNamespace*7/4, lockcmd.MaxFreezes
		if !access.Allows(policy.Revoke, c.Namespace, "") {
			inNamespace = teamFreezeLimit(lockcmd.MaxFreezesPerNamespace, t.foreignFreezes(access, c.Namespace))
		}
		if t.freezeCount >= lockcmd.MaxFreezes { // below that, the result does not matter
			others := 0
			for namespace := range t.freezes {
				others += t.foreignFreezes(access, namespace)
			}
			inCluster = teamFreezeLimit(lockcmd.MaxFreezes, others)
		}
	}
	limit := inNamespace
	if len(t.freezes[c.Namespace]) < inNamespace {
		if t.freezeCount < inCluster {
			return true
		}
		limit = inCluster
	}
	t.reject(lockcmd.QuotaExceeded)
	t.result.Limit = uint32(limit)
	return false
}

// foreignFreezes counts the freezes of a namespace that access does not allow to thaw.
func (t *Table) foreignFreezes(access *policy.Access, namespace string) (n int) {
	t.meter.add(len(t.freezes[namespace]))
	for _, f := range t.freezes[namespace] {
		if !access.Allows(policy.Revoke, namespace, f.Prefix) {
			n++
		}
	}
	return n
}
