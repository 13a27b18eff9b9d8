package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// resizeSemaphores gives the semaphores in use the sizes that a new policy imposes (HF-27.11). It returns the
// namespaces that the caller must serve, in the order of their first entries in the policy.
func (t *engine) resizeSemaphores() (changed []*state.Namespace) {
	for _, entry := range t.state.Admission.Policy.Document().Locks {
		if ns := t.state.Namespaces[entry.Namespace]; ns != nil && t.resize(ns, entry) && !slices.Contains(changed, ns) {
			changed = append(changed, ns)
		}
	}
	return changed
}

func (t *engine) resize(ns *state.Namespace, entry policy.LockPolicy) (changed bool) {
	if entry.Resize == 0 {
		return false
	}
	l := ns.Find(entry.Prefix)
	if l == nil || l.Semaphore == nil || l.Semaphore.Permits == entry.Resize {
		return false
	}
	for _, r := range l.Resize(entry.Resize) {
		t.failWait(r, lockcmd.NewCause(lockcmd.TakeExceedsSize, "", int64(entry.Resize)))
	}
	return true
}
