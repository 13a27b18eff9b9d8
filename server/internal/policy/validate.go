package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// Limits of a document (HF-15.1). Replicas validate the policy in Apply and when they restore a
// snapshot, so a change to any check in this file needs a new semantics version.
const (
	MaxDocumentBytes = 256 << 10 // as measured by Document.Size
	MaxRoles         = 1000
	MaxRoleNameBytes = 128
	MaxSubjects      = 1000 // per role
	MaxSubjectBytes  = 2048
	MaxRules         = 256 // per role
	MaxQuotas        = 2000
	MaxAuditRules    = 256
	MaxLockPolicies  = 1000
)

// Error describes the first invalid field of a document.
type Error struct {
	Field   string // for example, "roles[2].rules[0].prefix"
	Problem string
	Limit   string // the allowed values; may be empty
}

func (e *Error) Error() string {
	if e.Limit == "" {
		return e.Field + ": " + e.Problem
	}
	return e.Field + ": " + e.Problem + " (allowed: " + e.Limit + ")"
}

func (d Document) validate() *Error {
	if size := d.Size(); size > MaxDocumentBytes {
		return &Error{"policy", fmt.Sprintf("%d bytes", size), fmt.Sprintf("at most %d bytes", MaxDocumentBytes)}
	}
	return cmp.Or(
		checkList("roles", d.Roles, MaxRoles, Role.validate),
		checkUnique("roles", d.Roles, func(r Role) (string, string) { return "name", r.Name }),
		checkList("quotas", d.Quotas, MaxQuotas, Quota.validate),
		checkUnique("quotas", d.Quotas, Quota.target),
		checkList("audit", d.Audit, MaxAuditRules, func(r AuditRule) *Error { return checkScope(r.Namespace, r.Prefix) }),
		checkList("locks", d.Locks, MaxLockPolicies, LockPolicy.validate),
		checkUnique("locks", d.Locks, func(l LockPolicy) (string, string) { return "prefix", l.Namespace + ":" + l.Prefix }),
	)
}

// checkList checks the length of a list and each of its elements.
func checkList[T any](field string, list []T, limit int, check func(T) *Error) *Error {
	if len(list) > limit {
		return &Error{field, fmt.Sprintf("%d entries", len(list)), fmt.Sprintf("at most %d", limit)}
	}
	for i, element := range list {
		if err := check(element); err != nil {
			err.Field = strings.TrimSuffix(fmt.Sprintf("%s[%d].%s", field, i, err.Field), ".")
			return err
		}
	}
	return nil
}

func checkUnique[T any](field string, list []T, key func(T) (field, value string)) *Error {
	seen := map[[2]string]int{}
	for i, element := range list {
		name, value := key(element)
		if first, ok := seen[[2]string{name, value}]; ok {
			return &Error{
				Field:   fmt.Sprintf("%s[%d].%s", field, i, name),
				Problem: fmt.Sprintf("%q is already used by %s[%d]", value, field, first),
			}
		}
		seen[[2]string{name, value}] = i
	}
	return nil
}

func (r Role) validate() *Error {
	if r.Name == "" || len(r.Name) > MaxRoleNameBytes || strings.ContainsFunc(r.Name, invalidInRoleName) {
		return &Error{"name", fmt.Sprintf("%.140q is not a role name", r.Name), "1 to 128 letters, digits, '.', '_' or '-'"}
	}
	return cmp.Or(
		checkList("subjects", r.Subjects, MaxSubjects, checkSubject),
		checkList("rules", r.Rules, MaxRules, Rule.validate),
	)
}

func invalidInRoleName(c rune) bool {
	return !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-')
}

const principalForms = "token:NAME, cert:COMMON_NAME, spiffe://DOMAIN/PATH, oidc:PROVIDER:SUBJECT"

func checkSubject(subject string) *Error {
	stem, wildcard := strings.CutSuffix(subject, Wildcard)
	switch {
	case len(subject) > MaxSubjectBytes:
		return &Error{Problem: fmt.Sprintf("%d bytes", len(subject)), Limit: fmt.Sprintf("at most %d bytes", MaxSubjectBytes)}
	case !utf8.ValidString(subject) || strings.ContainsFunc(subject, isControl):
		return &Error{Problem: "contains a control character or invalid UTF-8"}
	case !hasSubjectForm(subject):
		return &Error{Problem: fmt.Sprintf("%q is not a principal or group", subject), Limit: principalForms + " or group:PROVIDER:GROUP"}
	case strings.Contains(stem, Wildcard) || wildcard && !isSeparator(stem[len(stem)-1]):
		return &Error{Problem: fmt.Sprintf("%q has a misplaced *", subject), Limit: "a final * after ':' or '/'"}
	}
	return nil
}

func isControl(c rune) bool { return c < ' ' || c >= 0x7f && c < 0xa0 }

// isSeparator reports whether a wildcard may follow c in a subject.
func isSeparator(c byte) bool { return c == ':' || c == '/' }

func hasSubjectForm(subject string) bool {
	kind, rest, _ := strings.Cut(subject, ":")
	switch kind {
	case "token", "cert":
		return rest != ""
	case "spiffe":
		return strings.HasPrefix(rest, "//") && rest != "//"
	case "oidc", "group":
		provider, name, _ := strings.Cut(rest, ":")
		return rest == Wildcard || provider != "" && name != ""
	}
	return false
}

func (r Rule) validate() *Error {
	if err := checkList("actions", r.Actions, int(Admin), checkAction); err != nil {
		return err
	}
	isLockAction := func(name string) bool { return !isClusterAction(name) }
	switch {
	case len(r.Actions) == 0:
		return &Error{"actions", "empty", ActionNames}
	case !slices.ContainsFunc(r.Actions, isClusterAction):
		return checkScope(r.Namespace, r.Prefix)
	case slices.ContainsFunc(r.Actions, isLockAction):
		return &Error{Field: "actions", Problem: "lock actions and cluster actions need separate rules"}
	case r.Namespace != "":
		return &Error{Field: "namespace", Problem: "must be empty, because the actions apply to the whole cluster"}
	case r.Prefix != "":
		return &Error{Field: "prefix", Problem: "must be empty, because the actions apply to the whole cluster"}
	}
	return nil
}

func checkAction(name string) *Error {
	if _, ok := ParseAction(name); !ok {
		return &Error{Problem: fmt.Sprintf("unknown action %.40q", name), Limit: ActionNames}
	}
	return nil
}

func isClusterAction(name string) bool {
	action, _ := ParseAction(name)
	return action.IsCluster()
}

func checkScope(namespace, prefix string) *Error {
	if err := checkNamespace(namespace); err != nil || prefix == "" {
		return err
	}
	// A lock name may end with *, but such a prefix is almost certainly meant as a pattern.
	if strings.HasSuffix(prefix, Wildcard) || strings.HasSuffix(prefix, "/") {
		return &Error{"prefix", "ends with * or /", "a lock name, which matches itself and all names below it, or empty for all names"}
	}
	return nameError("prefix", lockname.Validate(prefix))
}

func checkNamespace(namespace string) *Error {
	switch namespace {
	case Wildcard:
		return nil
	case "":
		return &Error{"namespace", "empty", "a namespace, or * for all"}
	}
	return nameError("namespace", lockname.ValidateNamespace(namespace))
}

func nameError(field string, err error) *Error {
	if invalid, ok := errors.AsType[*lockname.Error](err); ok {
		return &Error{field, invalid.Problem, invalid.Limit}
	}
	return nil
}

// target returns the field that selects what the quota limits, and its value.
func (q Quota) target() (field, value string) {
	if q.Namespace != "" {
		return "namespace", q.Namespace
	}
	return "principal", q.Principal
}

func (q Quota) validate() *Error {
	switch {
	case (q.Namespace == "") == (q.Principal == ""):
		return &Error{Problem: "exactly one of namespace and principal must be set"}
	case q.Burst != 0 && q.Rate == 0:
		return &Error{Field: "burst", Problem: "requires rate"}
	case q.Namespace != "":
		return checkNamespace(q.Namespace)
	case q.Principal == Wildcard || q.Principal == AdminPrincipal:
		return nil
	case checkSubject(q.Principal) != nil || strings.HasPrefix(q.Principal, "group:") || strings.Contains(q.Principal, Wildcard):
		return &Error{"principal", fmt.Sprintf("%.140q is not a principal", q.Principal), principalForms + " or *"}
	}
	return nil
}
