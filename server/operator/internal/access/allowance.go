package access

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// allowed is what one Kubernetes namespace may claim.
type allowed []v1alpha1.Rule

func allowedFor(allowances []v1alpha1.Allowance, kubernetesNamespace string) (rules allowed) {
	for _, a := range allowances {
		if slices.Contains(a.KubernetesNamespaces, kubernetesNamespace) {
			rules = append(rules, a.Rule)
		}
	}
	return rules
}

// covers matches prefixes by whole segments, as the server does (HF-15.1).
func (a allowed) covers(action v1alpha1.Action, namespace, prefix string) bool {
	return slices.ContainsFunc(a, func(r v1alpha1.Rule) bool {
		return r.Namespace == namespace &&
			(r.Prefix == "" || strings.HasPrefix(prefix+"/", r.Prefix+"/")) &&
			(action == v1alpha1.ActionRead || slices.Contains(r.Actions, action))
	})
}

// check returns the refusal of the first rule that is not allowed, or nil.
func (a allowed) check(rules []v1alpha1.Rule) *problem {
	for i, r := range rules {
		for _, action := range r.Actions {
			if !a.covers(action, r.Namespace, r.Prefix) {
				return refuse(reasonForbidden, "rules[%d]: the cluster's spec.access does not allow this Kubernetes namespace "+
					"the action %s in the namespace %s with the prefix %q", i, action, r.Namespace, r.Prefix)
			}
		}
	}
	return nil
}

// restrict returns the rules without the actions that are not allowed, and omits those that have none left.
func (a allowed) restrict(rules []*v1.Rule) (kept []*v1.Rule) {
	for _, r := range rules {
		actions := slices.DeleteFunc(slices.Clone(r.GetActions()), func(action string) bool {
			return !a.covers(v1alpha1.Action(action), r.GetNamespace(), r.GetPrefix())
		})
		if len(actions) > 0 {
			kept = append(kept, &v1.Rule{Actions: actions, Namespace: r.GetNamespace(), Prefix: r.GetPrefix()})
		}
	}
	return kept
}
