package access

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

func TestAllowanceCoversOnlyItsOwnLocks(t *testing.T) {
	const lock, read, revoke = v1alpha1.ActionLock, v1alpha1.ActionRead, v1alpha1.ActionRevoke
	allowances := []v1alpha1.Allowance{
		{KubernetesNamespaces: []string{"billing", "tax"}, Rule: v1alpha1.Rule{Namespace: "default", Prefix: "jobs", Actions: []v1alpha1.Action{lock}}},
		{KubernetesNamespaces: []string{"billing"}, Rule: v1alpha1.Rule{Namespace: "reports", Actions: []v1alpha1.Action{read}}},
	}
	for _, c := range []struct {
		team              string
		action            v1alpha1.Action
		namespace, prefix string
		want              bool
	}{
		{"billing", lock, "default", "jobs", true},
		{"tax", read, "default", "jobs/a/b", true},
		{"billing", read, "reports", "", true},
		{"billing", lock, "default", "jobs2", false},
		{"billing", lock, "default", "job", false},
		{"billing", read, "default", "", false},
		{"billing", revoke, "default", "jobs", false},
		{"billing", lock, "reports", "jobs", false},
		{"tax", read, "reports", "", false},
		{"bill", read, "default", "jobs", false},
	} {
		if got := allowedFor(allowances, c.team).covers(c.action, c.namespace, c.prefix); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
