package access

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

func resource(namespace, name string) *v1alpha1.HoldfastAccess {
	return &v1alpha1.HoldfastAccess{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       v1alpha1.HoldfastAccessSpec{Rules: []v1alpha1.Rule{{Namespace: "default"}}, Quota: &v1alpha1.Quota{Rate: 5}},
	}
}

// Clusters store these names. A different ID would give a team another principal, which cannot use its sessions.
func TestStoredNamesDoNotChange(t *testing.T) {
	const want = "k8s.billing.worker.c370f5a84d43456f_65715ba0431b3d6d"
	if got := join(&v1.Policy{}, []entry{entryOf(resource("billing", "worker"))}).GetRoles()[0].GetName(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestNamesAreDistinctAndRecognized(t *testing.T) {
	long := strings.Repeat("n", 252)
	seen := map[string]bool{}
	for _, a := range []*v1alpha1.HoldfastAccess{
		resource("a-b", "c"), resource("a", "b-c"), resource("a", "b.c"), resource("a", "b.0123456789abcdef"),
		resource(long[:63], long+"1"), resource(long[:63], long+"2"),
	} {
		policy := join(&v1.Policy{}, []entry{entryOf(a)})
		rest, entries := split(policy)
		if name := policy.GetRoles()[0].GetName(); len(name) > 128 || proto.Size(rest) > 0 || entries[0].id != idOf(a) || seen[idOf(a)] {
			t.Errorf("the role %s is too long, is not recognized, or has another's ID", name)
		}
		seen[idOf(a)] = true
	}
}

func TestTeamCannotLiftTheDefaultQuota(t *testing.T) {
	for _, c := range []struct{ own, defaults, want *v1.Quota }{
		{&v1.Quota{MaxGrants: 5}, nil, &v1.Quota{MaxGrants: 5}},
		{
			&v1.Quota{MaxGrants: 5, MaxBytes: 900},
			&v1.Quota{MaxSessions: 1, MaxGrants: 9, MaxWaiters: 2, MaxWatches: 3, MaxBytes: 4, Rate: 6, Burst: 7},
			&v1.Quota{MaxSessions: 1, MaxGrants: 5, MaxWaiters: 2, MaxWatches: 3, MaxBytes: 4, Rate: 6, Burst: 7},
		},
		{&v1.Quota{Rate: 5, Burst: 900}, &v1.Quota{Rate: 10}, &v1.Quota{Rate: 5, Burst: 10}},
		{&v1.Quota{Rate: 5}, &v1.Quota{Rate: 10, Burst: 20}, &v1.Quota{Rate: 5, Burst: 5}},
	} {
		if got := tighten(c.own, c.defaults); !proto.Equal(got, c.want) {
			t.Errorf("{%v} within {%v}: got {%v}, want {%v}", c.own, c.defaults, got, c.want)
		}
	}
}
