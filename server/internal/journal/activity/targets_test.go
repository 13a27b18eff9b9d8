package activity

import (
	"slices"
	"testing"
)

// HF-17.7
func TestTargetsNameWhatChanged(t *testing.T) {
	for _, tc := range []struct {
		action, target, details string
		want                    []string
	}{
		{"policy.set", "", `{"added":{"roles":[{"name":"ci"}]},"removed":{"roles":[{"name":"ci"},{"name":"a"}]}}`, []string{"role a", "role ci"}},
		{
			"policy.set", "", `{"added":{"quotas":[{"namespace":"a"},{"principal":"token:b"}]}}`,
			[]string{"quota of namespace a", "quota of principal token:b"},
		},
		{
			"policy.set", "", `{"removed":{"audit":[{"namespace":"a"}],"locks":[{"namespace":"a","prefix":"b"}]}}`,
			[]string{"audit rule a", "lock policy a:b"},
		},
		{"policy.set", "", "", nil},
		{"namespace.place", "east", `{"policy":{"removed":{"roles":[{"name":"ci"}]}}}`, []string{"east", "role ci"}},
		{"token.create", "id", `{"name":"billing"}`, []string{"id", "token:billing"}},
		{"cluster.membership", "n1", `{"name":1}`, []string{"n1"}},
	} {
		r := Record{Action: tc.action, Target: tc.target, Details: []byte(tc.details)}
		if got := r.Targets(); !slices.Equal(got, tc.want) {
			t.Errorf("%s %s: got %q, want %q", tc.action, tc.details, got, tc.want)
		}
	}
}

// HF-17.7
func TestConcernsSearchesTargetsAndLockNames(t *testing.T) {
	r := Record{Action: "lock.revoke", Principal: "cert:ops", Target: "token:Billing", Locks: []Lock{{Name: "jobs/Émile"}}}
	for text, want := range map[string]bool{"billing": true, "émile": true, "e\u0301mile": true, "ops": false} {
		if got := r.Concerns(text); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}
