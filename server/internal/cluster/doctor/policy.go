package doctor

import "github.com/holdfast-dev/holdfast/server/internal/policy/slips"

// policy lists the likely mistakes in a policy that was stored before they were refused (HF-15.1).
func (e *exam) policy() bool {
	if e.facts.Policy.Size() == 0 {
		return false
	}
	const remedy = "correct or remove the entry with `holdfast policy get` and `holdfast policy apply`"
	for _, slip := range slips.Find(e.facts.Policy) {
		if e.facts.WithNames {
			e.report(Warning, remedy, "%v", slip)
		} else {
			e.report(Warning, remedy, "%s probably matches nothing", slip.Field)
		}
	}
	e.truncate("holdfast policy get | holdfast policy check -f -")
	e.requireQuorum()
	return true
}
