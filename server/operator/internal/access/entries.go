package access

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// A policy has no field for the owner of an entry, so the names say what the operator created. For the
// resource billing/worker, they are:
//
//	k8s.billing.worker.HASH         its ID, which names its API tokens, and its role if it has no quota
//	k8s.billing.worker.HASH_DIGEST  its role, if the quota with that digest belongs to it
//
// One write therefore changes an entry together with the record of its owner, and a backup has both. A quota
// that an administrator edits no longer matches the digest, and becomes the administrator's.
//
// These names are stored in clusters, so later versions must keep recognizing them.
var managedName = regexp.MustCompile(`^(k8s\.[a-z0-9.-]+?\.[0-9a-f]{16})(?:_([0-9a-f]{16}))?$`)

// idOf truncates a long name to fit the limit of 128 bytes. The Kubernetes namespace has no dots and is
// never truncated, so resources in different namespaces cannot have the same ID.
func idOf(a *v1alpha1.HoldfastAccess) string {
	name := a.Namespace + "." + a.Name
	return fmt.Sprintf("k8s.%.88s.%s", name, digest(name))
}

func digest(values ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, values...))
	return fmt.Sprintf("%x", sum[:8])
}

func quotaDigest(q *v1.Quota) string {
	return digest(q.GetPrincipal(), q.GetMaxSessions(), q.GetMaxGrants(), q.GetMaxWaiters(), q.GetMaxWatches(),
		q.GetMaxBytes(), q.GetRate(), q.GetBurst())
}

func principalOf(a *v1alpha1.HoldfastAccess) string {
	if a.Spec.ServiceAccount == "" {
		return "token:" + idOf(a)
	}
	return "oidc:k8s:system:serviceaccount:" + a.Namespace + ":" + a.Spec.ServiceAccount
}

// entry is the part of a policy that belongs to one resource.
type entry struct {
	id       string
	subjects []string
	rules    []*v1.Rule
	quota    *v1.Quota // may be nil
}

func entryOf(a *v1alpha1.HoldfastAccess) entry {
	e := entry{id: idOf(a), subjects: []string{principalOf(a)}}
	for _, r := range a.Spec.Rules {
		rule := &v1.Rule{Namespace: r.Namespace, Prefix: r.Prefix}
		for _, action := range r.Actions {
			rule.Actions = append(rule.Actions, string(action))
		}
		e.rules = append(e.rules, rule)
	}
	if q := a.Spec.Quota; q != nil {
		e.quota = &v1.Quota{
			Principal: principalOf(a), MaxSessions: uint32(q.MaxSessions), MaxGrants: uint32(q.MaxGrants),
			MaxWaiters: uint32(q.MaxWaiters), MaxWatches: uint32(q.MaxWatches), MaxBytes: uint64(q.MaxBytes),
			Rate: uint32(q.Rate), Burst: uint32(q.Burst),
		}
	}
	return e
}

func (e entry) role() *v1.Role {
	role := &v1.Role{Name: e.id, Subjects: e.subjects, Rules: e.rules}
	if e.quota != nil {
		role.Name += "_" + quotaDigest(e.quota)
	}
	return role
}

func (e entry) size() int { return proto.Size(e.role()) + proto.Size(e.quota) }

func (e entry) equal(other entry) bool { return proto.Equal(e.role(), other.role()) }

// split separates the operator's entries from the rest of a policy, which it does not modify.
func split(policy *v1.Policy) (rest *v1.Policy, entries []entry) {
	rest = proto.CloneOf(cmp.Or(policy, &v1.Policy{}))
	rest.Roles = nil
	for _, role := range policy.GetRoles() {
		name := managedName.FindStringSubmatch(role.GetName())
		if name == nil {
			rest.Roles = append(rest.Roles, role)
			continue
		}
		e := entry{id: name[1], subjects: role.GetSubjects(), rules: role.GetRules()}
		if i := slices.IndexFunc(rest.Quotas, func(q *v1.Quota) bool {
			return slices.Contains(e.subjects, q.GetPrincipal()) && quotaDigest(q) == name[2]
		}); i >= 0 {
			e.quota = rest.Quotas[i]
			rest.Quotas = slices.Delete(rest.Quotas, i, i+1)
		}
		entries = append(entries, e)
	}
	return rest, entries
}

// join is the inverse of split. It omits entries without rules. A principal can have only one quota, so one
// in rest takes precedence, and then the first entry's.
func join(rest *v1.Policy, entries []entry) *v1.Policy {
	policy := proto.CloneOf(rest)
	quotas := map[string]*v1.Quota{}
	for _, q := range rest.GetQuotas() {
		quotas[q.GetPrincipal()] = q
	}
	for _, e := range entries {
		if len(e.rules) == 0 {
			continue
		}
		if e.quota == nil || quotas[e.quota.GetPrincipal()] != nil {
			e.quota = nil
		} else {
			e.quota = tighten(e.quota, quotas["*"])
			quotas[e.quota.GetPrincipal()] = e.quota
			policy.Quotas = append(policy.Quotas, e.quota)
		}
		policy.Roles = append(policy.Roles, e.role())
	}
	return policy
}

// tighten returns the lower of each limit. A principal's own quota replaces the default one (HF-16.1), so a
// team could otherwise lift its limits by declaring a quota.
func tighten(own, defaults *v1.Quota) *v1.Quota {
	return &v1.Quota{
		Principal:   own.GetPrincipal(),
		MaxSessions: minLimit(own.GetMaxSessions(), defaults.GetMaxSessions()),
		MaxGrants:   minLimit(own.GetMaxGrants(), defaults.GetMaxGrants()),
		MaxWaiters:  minLimit(own.GetMaxWaiters(), defaults.GetMaxWaiters()),
		MaxWatches:  minLimit(own.GetMaxWatches(), defaults.GetMaxWatches()),
		MaxBytes:    minLimit(own.GetMaxBytes(), defaults.GetMaxBytes()),
		Rate:        minLimit(own.GetRate(), defaults.GetRate()),
		Burst:       minLimit(cmp.Or(own.GetBurst(), own.GetRate()), cmp.Or(defaults.GetBurst(), defaults.GetRate())),
	}
}

// minLimit treats 0 as unlimited.
func minLimit[T uint32 | uint64](a, b T) T { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// find returns the entry with an ID, or one without rules.
func find(entries []entry, id string) entry {
	if i := slices.IndexFunc(entries, func(e entry) bool { return e.id == id }); i >= 0 {
		return entries[i]
	}
	return entry{id: id}
}
