package slips

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func wantCauses(t *testing.T, check func(string) error, causes map[string]string) {
	t.Helper()
	for text, cause := range causes {
		if err := check(text); (err == nil) != (cause == "") || !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

// HF-15.1
func TestSubject(t *testing.T) {
	wantCauses(t, Subject, map[string]string{
		"": "", "*": "", "system:admin": "", "token:*": "", "token:ci@example.com": "", "cert:Doe, Jane": "", "oidc:*": "",
		"group:corp:CN=SRE, OU=Groups": "", "group:corp:token:ops": "", "oidc:k8s:system:serviceaccount:billing:*": "",
		"spiffe://example.org/ns/billing/*": "",

		"token:a, token:b":        "list",
		"cert:a;group:corp:b":     "list",
		"cert:a,":                 "list",
		"token:a,b":               "no token",
		"token:team/*":            "no token",
		"token: billing":          "white space",
		"group: corp:sre":         "white space",
		"oidc:corp: alice":        "white space",
		"cert:ops\u00a0":          "white space",
		"cert:o\u200bps":          "U+200B",
		`group:corp:"Site Ops"`:   "quotes",
		"group:corp:${GROUP}":     "variable",
		"oidc:corp:{{ sub }}":     "variable",
		"cert:CN=ops":             "without CN=",
		"spiffe://example.org/a/": "SPIFFE",
	})
}

// HF-15.1
func TestPrefix(t *testing.T) {
	wantCauses(t, Prefix, map[string]string{
		"": "", "tenants/a b/cron": "", "{user1}/cart": "", "$SYS/a": "", "%2E%2E": "", `users/"bob"`: "",

		"tenants/*/cron": "wildcard", "*.lock": "wildcard", "team-${ENV}": "variable", "jobs\u00a0/a": "white space",
		"“jobs”": "quotes", "'jobs/a'": "quotes", "{{ .Values.team }}/jobs": "variable", "$(TEAM)/jobs": "variable",
	})
}

// HF-15.1
func TestOnlyAddedSlipsCount(t *testing.T) {
	const subject, prefix = "token:a, token:b", "a/*/b"
	role := policy.Role{Name: "r", Subjects: []string{"token:a", subject}, Rules: []policy.Rule{{Namespace: "n", Prefix: prefix}}}
	stored := policy.Document{
		Roles: []policy.Role{role}, Quotas: []policy.Quota{{Principal: subject}},
		Audit: []policy.AuditRule{{Prefix: prefix}}, Locks: []policy.LockPolicy{{Prefix: prefix}},
	}
	moved := stored
	moved.Roles = []policy.Role{{Name: "copy", Subjects: []string{subject}}, role}
	var none policy.Document
	for want, found := range map[string][]Slip{
		"roles[0].subjects[1] roles[0].rules[0].prefix quotas[0].principal audit[0].prefix locks[0].prefix": Added(stored, none, stored, false),

		"roles[0].subjects[0]": Added(moved, stored, none, false),
		"":                     Added(stored, none, stored, true),
	} {
		var fields []string
		for _, slip := range found {
			fields = append(fields, slip.Field)
		}
		if got := strings.Join(fields, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSecretIsNotQuoted(t *testing.T) {
	secret := "hft_" + strings.Repeat("0", 64)
	found := Find(policy.Document{Quotas: []policy.Quota{{Principal: "token:" + secret}}})
	if len(found) != 1 || strings.Contains(found[0].Error(), "hft_") {
		t.Errorf("got %v, want one slip without the secret", found)
	}
}
