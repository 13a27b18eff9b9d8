package policy

import (
	"strings"
	"testing"
)

func TestLosses(t *testing.T) {
	before := Document{
		Roles: []Role{{Name: "billing", Subjects: []string{"token:a", "token:b"}, Rules: []Rule{
			{Actions: []string{"lock"}, Namespace: "prod", Prefix: "invoices"}, {Actions: []string{"read"}, Namespace: Wildcard},
			{Actions: []string{"monitor"}},
		}}},
		Quotas: []Quota{{Namespace: "prod", Rate: 5}, {Principal: "token:a", Rate: 5}},
		Audit:  []AuditRule{{Namespace: "prod"}},
		Locks:  []LockPolicy{{Namespace: "prod", Prefix: "cron", LockSettings: LockSettings{MaxHold: 1000}}},
	}
	for name, test := range map[string]struct {
		edit func(*Document)
		want string
	}{
		"nothing":         {func(*Document) {}, ""},
		"new role":        {func(d *Document) { d.Roles = append([]Role{{Name: "web"}}, d.Roles...) }, ""},
		"other limits":    {func(d *Document) { d.Quotas[0].Rate, d.Locks[0].MaxHold = 1, 500 }, ""},
		"wider prefix":    {func(d *Document) { d.Roles[0].Rules[0].Prefix = "" }, ""},
		"implied actions": {func(d *Document) { d.Roles[0].Rules = []Rule{{Actions: []string{"admin"}}} }, ""},
		"renamed role":    {func(d *Document) { d.Roles[0].Name = "web" }, "role billing, of token:a, token:b"},
		"subject":         {func(d *Document) { d.Roles[0].Subjects = []string{"token:b"} }, "the subject token:a of role billing"},
		"narrower prefix": {func(d *Document) { d.Roles[0].Rules[0].Prefix = "invoices/eu" }, "the lock action of role billing on invoices in namespace prod"},
		"one namespace":   {func(d *Document) { d.Roles[0].Rules[1].Namespace = "prod" }, "the read action of role billing on all locks in namespace *"},
		"cluster action":  {func(d *Document) { d.Roles[0].Rules = d.Roles[0].Rules[:2] }, "the monitor action of role billing"},
		"quotas":          {func(d *Document) { d.Quotas = nil }, "the quota of namespace prod; the quota of principal token:a"},
		"audit rule":      {func(d *Document) { d.Audit[0].Prefix = "a" }, "the audit rule for all locks in namespace prod"},
		"lock policy":     {func(d *Document) { d.Locks[0].Namespace = "test" }, "the lock policy for cron in namespace prod"},
	} {
		after := before.clone()
		test.edit(&after)
		if got := strings.Join(before.Losses(after), "; "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
