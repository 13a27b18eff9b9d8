// Package slips finds subjects and prefixes that are valid, but almost certainly do not mean what their author
// intended, such as a list in one subject or a wildcard inside a prefix (HF-15.1).
//
// It is separate from the validation in package policy, which replicas repeat and which must therefore keep
// accepting every stored policy. These checks run where a request enters, and may become stricter at any time.
package slips

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// TokenNameRule describes the names that IsTokenName accepts.
const TokenNameRule = "1 to 128 letters, digits, '.', '_', '-' or '@'"

var (
	tokenNamePattern = regexp.MustCompile(`^[A-Za-z0-9._@-]{1,128}$`)
	// A comma alone is no sign of a list, because the names of LDAP groups have commas.
	listPattern = regexp.MustCompile(`[,;\s](token|cert|spiffe|oidc|group):|[,;]$`)
)

// IsTokenName reports whether an API token can have this name.
func IsTokenName(name string) bool { return tokenNamePattern.MatchString(name) }

// Subject checks a principal or group, which may end with a wildcard. The error does not quote it.
func Subject(subject string) error {
	if parse.ContainsSecret(subject) {
		return errors.New("contains a secret instead of a name")
	}
	if err := cmp.Or(parse.Text(subject), parse.Literal(subject)); err != nil {
		return err
	}
	kind, name, _ := strings.Cut(subject, ":")
	provider := ""
	if kind == "oidc" || kind == "group" {
		provider, name, _ = strings.Cut(name, ":")
	}
	switch {
	case listPattern.MatchString(subject):
		return errors.New("looks like a list; give each subject separately")
	case name != strings.TrimSpace(name), strings.ContainsFunc(provider, unicode.IsSpace):
		return errors.New("has white space next to a colon")
	case kind == "token" && name != policy.Wildcard && !IsTokenName(name):
		return errors.New("can match no token, whose name is " + TokenNameRule)
	case kind == "cert" && strings.HasPrefix(strings.TrimPrefix(name, "/"), "CN="):
		return errors.New("must have the common name alone, without CN=")
	case kind == "spiffe" && (strings.HasSuffix(name, "/") || strings.ContainsAny(name, " ,")):
		return errors.New("can match no SPIFFE ID, which has no spaces, commas or final /")
	}
	return parse.Text(name)
}

// Prefix checks a prefix of lock names. The error does not quote it.
func Prefix(prefix string) error {
	if strings.Contains(prefix, policy.Wildcard) {
		return errors.New("contains *, which is not a wildcard in a prefix; name each prefix, or their common parent")
	}
	return cmp.Or(parse.Literal(prefix), parse.Name(prefix), parse.Text(prefix))
}

// Slip is one suspect value in a policy.
type Slip struct {
	Field   string // for example, "roles[2].subjects[0]"
	Problem string // quotes the value, unless it is a secret

	entry entry
}

func (s Slip) Error() string { return s.Field + ": " + s.Problem }

// entry identifies a value independently of its position in the document.
type entry struct{ list, role, namespace, value string }

// Find returns the slips of a valid document, except for those that one of the known documents has in the same
// role or list. A stored slip thus does not stand in the way of an unrelated change.
func Find(d policy.Document, known ...policy.Document) (found []Slip) {
	add := func(check func(string) error, e entry, field string, indexes ...any) {
		err := check(e.value)
		if err == nil {
			return
		}
		problem := err.Error()
		if !parse.ContainsSecret(e.value) {
			problem = fmt.Sprintf("%.140q %s", e.value, problem)
		}
		found = append(found, Slip{fmt.Sprintf(field, indexes...), problem, e})
	}
	for i, role := range d.Roles {
		for j, subject := range role.Subjects {
			add(Subject, entry{"subjects", role.Name, "", subject}, "roles[%d].subjects[%d]", i, j)
		}
		for j, rule := range role.Rules {
			add(Prefix, entry{"rules", role.Name, rule.Namespace, rule.Prefix}, "roles[%d].rules[%d].prefix", i, j)
		}
	}
	for i, quota := range d.Quotas {
		add(Subject, entry{"quotas", "", "", quota.Principal}, "quotas[%d].principal", i)
	}
	for i, rule := range d.Audit {
		add(Prefix, entry{"audit", "", rule.Namespace, rule.Prefix}, "audit[%d].prefix", i)
	}
	for i, l := range d.Locks {
		add(Prefix, entry{"locks", "", l.Namespace, l.Prefix}, "locks[%d].prefix", i)
	}
	stored := map[entry]bool{}
	for _, document := range known {
		for _, slip := range Find(document) {
			stored[slip.entry] = true
		}
	}
	return slices.DeleteFunc(found, func(s Slip) bool { return stored[s.entry] })
}

// Added returns the slips that replacing the current policy would add. A rollback may bring back those of the
// previous policy.
func Added(next, current, previous policy.Document, rollback bool) []Slip {
	if rollback {
		return Find(next, current, previous)
	}
	return Find(next, current)
}
