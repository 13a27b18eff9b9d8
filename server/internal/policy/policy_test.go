package policy

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

const billing = "token:billing"

func allow(subject string, rules ...Rule) Document {
	return Document{Roles: []Role{{Name: "role", Subjects: []string{subject}, Rules: rules}}}
}

func ruleFor(actions, namespace, prefix string) Rule {
	return Rule{strings.Fields(actions), namespace, prefix}
}

func mustCompile(t *testing.T, d Document) *Policy {
	t.Helper()
	p, err := Compile(d)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// HF-15.1
func TestImpliedActions(t *testing.T) {
	for granted, want := range map[Action][]Action{
		Lock: {Lock, Read}, Read: {Read}, Revoke: {Read, Revoke}, Monitor: {Monitor}, Operate: {Monitor, Operate},
		Audit: {Audit}, Admin: {Lock, Read, Revoke, Monitor, Operate, Audit, Admin},
	} {
		r := ruleFor(granted.String(), Wildcard, "")
		if granted.IsCluster() {
			r.Namespace = ""
		}
		access := mustCompile(t, allow(billing, r)).For(billing, nil)
		for action := range Admin + 2 { // includes invalid values
			allowed := slices.Contains(want, action)
			if access.Allows(action, "prod", "a") != allowed || action.IsCluster() && access.AllowsCluster(action) != allowed {
				t.Errorf("%s should allow %q: %v", granted, action, allowed)
			}
		}
	}
}

// HF-15.1
func TestSubjects(t *testing.T) {
	for _, c := range []struct {
		subject, principal, group string
		want                      bool
	}{
		{billing, billing, "", true},
		{billing, "token:billing2", "", false},
		{billing, "token:Billing", "", false},
		{billing, "cert:token:billing", "", false},
		{billing, "token:*", "", false},
		{"token:*", billing, "", true},
		{"spiffe://corp/prod/*", "spiffe://corp/prod/a/b", "", true},
		{"spiffe://corp/prod/*", "spiffe://corp/prod", "", false},
		{"spiffe://corp/prod/*", "spiffe://corp/prod2/a", "", false},
		{"group:corp:dev", "oidc:corp:a", "group:corp:dev", true},
		{"group:corp:*", "oidc:corp2:a", "group:corp2:dev", false},
		{billing, "oidc:corp:a", "group:corp:" + AdminGroup, false},
		{billing, "oidc:corp:a", AdminGroup, true},
		{billing, AdminPrincipal, "", true},
		{billing, "node:n1", "", false},
		{billing, "", "", true},
	} {
		p, groups := mustCompile(t, allow(c.subject, ruleFor("monitor", "", ""))), []string{"group:other:x", c.group}
		relevant := p.RelevantGroups(groups)
		if p.For(c.principal, groups).AllowsCluster(Monitor) != c.want || p.For(c.principal, relevant).AllowsCluster(Monitor) != c.want {
			t.Errorf("wrong decision for %+v", c)
		}
		if slices.Contains(relevant, groups[0]) {
			t.Errorf("RelevantGroups = %q for %+v", relevant, c)
		}
	}
}

func TestAccessDescribesRoles(t *testing.T) {
	d := allow(billing, ruleFor("lock", "prod", "a/b"), ruleFor("read", "*", "a-b"), ruleFor("read", "prod", "a"), ruleFor("read", "dev", ""))
	d.Roles[0].Subjects = append(d.Roles[0].Subjects, "token:*")
	access := mustCompile(t, d).For(billing, nil)
	if roles := access.Roles(); len(roles) != 1 || roles[0].Subjects != nil || access.AllowedBy(Lock, "prod", "a/b") != roles[0].Name {
		t.Errorf("Roles = %+v, want one role without subjects", roles)
	}
	for namespace, want := range map[string][]string{"prod": {"a", "a-b"}, "dev": {""}} {
		if got := access.Prefixes(Read, namespace); !slices.Equal(got, want) {
			t.Errorf("Prefixes(%s) = %q, want %q", namespace, got, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { access.AllowsAny(Revoke, "prod", "a/b/c") }); n != 0 {
		t.Errorf("a check allocates %v times", n)
	}
}

// HF-16.1: a tenant's own quota replaces the default as a whole.
func TestQuotaLookup(t *testing.T) {
	p := mustCompile(t, Document{Quotas: []Quota{{Namespace: "*", MaxGrants: 1}, {Namespace: "prod", Rate: 5}, {Principal: billing, Rate: 2, Burst: 9}}})
	got := []Quota{p.NamespaceQuota("dev"), p.NamespaceQuota("prod"), p.PrincipalQuota(billing), p.PrincipalQuota("prod")}
	want := []Quota{{Namespace: "*", MaxGrants: 1}, {Namespace: "prod", Rate: 5, Burst: 5}, {Principal: billing, Rate: 2, Burst: 9}, {}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// HF-15.1
func TestCompileNamesInvalidField(t *testing.T) {
	withRule := func(actions, namespace, prefix string) Document {
		return allow(billing, ruleFor(actions, namespace, prefix))
	}
	quotas := func(q ...Quota) Document { return Document{Quotas: q} }
	for field, documents := range map[string][]Document{
		"policy":        {allow(strings.Repeat("x", MaxDocumentBytes))},
		"roles":         {{Roles: make([]Role, MaxRoles+1)}},
		"roles[0].name": {{Roles: []Role{{}}}, {Roles: []Role{{Name: AdminGroup}}}},
		"roles[1].name": {{Roles: []Role{{Name: "a"}, {Name: "a"}}}},
		"roles[0].subjects[0]": {
			allow(""), allow("*"), allow("billing"), allow("token:"), allow("token:a*"), allow("oidc:*:a"), allow("group:dev"),
			allow("cert:a\n"), allow(AdminGroup), allow(billing + strings.Repeat("x", MaxSubjectBytes)),
		},
		"roles[0].rules":               {allow(billing, make([]Rule, MaxRules+1)...)},
		"roles[0].rules[0].actions":    {withRule("", "prod", ""), withRule("lock admin", "prod", "")},
		"roles[0].rules[0].actions[1]": {withRule("lock write", "prod", "")},
		"roles[0].rules[0].namespace":  {withRule("lock", "", ""), withRule("lock", "prod*", ""), withRule("admin", "prod", "")},
		"roles[0].rules[0].prefix": {
			withRule("admin", "", "a"), withRule("lock", "*", "a/*"), withRule("lock", "*", "a/"), withRule("lock", "*", "a/../b"),
		},
		"quotas[0]":           {quotas(Quota{}), quotas(Quota{Namespace: "a", Principal: billing})},
		"quotas[0].burst":     {quotas(Quota{Namespace: "a", Burst: 1})},
		"quotas[0].principal": {quotas(Quota{Principal: "token:*"}), quotas(Quota{Principal: "group:corp:dev"})},
		"quotas[2].namespace": {quotas(Quota{Namespace: "*"}, Quota{Principal: "*"}, Quota{Namespace: "*"})},
		"audit[0].namespace":  {{Audit: []AuditRule{{}}}},
	} {
		for i, d := range documents {
			_, err := Compile(d)
			if invalid, ok := errors.AsType[*Error](err); !ok || invalid.Field != field {
				t.Errorf("document %d for %s: got %v", i, field, err)
			}
		}
	}
}

// HF-15.1: prefixes match whole segments, byte for byte.
func FuzzPrefix(f *testing.F) {
	for _, prefix := range []string{"", "a", "a/b", "a/", "..", "\u00e9"} {
		for _, name := range []string{"", "a", "A", "a/b", "a/bc", "a/b/c", "a-b", "b/a", "a/../b", "e\u0301", "\u00e9/x", "a\u2215b"} {
			f.Add(billing, prefix, name)
		}
	}
	startsWith := func(name, prefix string) bool {
		n, p := strings.Split(name, "/"), strings.Split(prefix, "/")
		return prefix == "" || len(n) >= len(p) && slices.Equal(n[:len(p)], p)
	}
	f.Fuzz(func(t *testing.T, subject, prefix, name string) {
		d := allow(subject, ruleFor("lock", "prod", prefix))
		d.Audit = []AuditRule{{"prod", prefix}}
		p, err := Compile(d)
		validPrefix := prefix == "" || lockname.Validate(prefix) == nil && !strings.HasSuffix(prefix, "*")
		if subject == billing && validPrefix != (err == nil) {
			t.Fatalf("Compile returned %v", err)
		}
		if err != nil {
			return
		}
		access, want := p.For(subject, nil), startsWith(name, prefix)
		if access.Allows(Lock, "prod", name) != want {
			t.Errorf("%q should match %q: %v", prefix, name, want)
		}
		if got := p.Audited("prod", name); got != (want || name != "" && startsWith(prefix, name)) {
			t.Errorf("Audited(%q) = %v with prefix %q", name, got, prefix)
		}
		if got := access.AllowsAny(Lock, "prod", name); got != (want || startsWith(prefix, name)) {
			t.Errorf("AllowsAny(%q) = %v with prefix %q", name, got, prefix)
		}
		if access.AllowsAny(Lock, "prod2", name) || access.AllowsAny(Lock, Wildcard, name) || p.Audited("prod2", name) {
			t.Error("the rule applies to another namespace")
		}
	})
}
