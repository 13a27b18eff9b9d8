// Package policyproto converts policy documents to and from their API messages. It does not validate
// them; see policy.Compile. Results share their lists of strings with the arguments.
package policyproto

import (
	"math"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// FromProto returns the document in a message. A nil message is the empty document.
func FromProto(m *v1.Policy) policy.Document {
	return policy.Document{
		Roles:  convert(m.GetRoles(), roleFromProto),
		Quotas: convert(m.GetQuotas(), quotaFromProto),
		Locks:  convert(m.GetLocks(), lockFromProto),
		Audit: convert(m.GetAudit(), func(r *v1.AuditRule) policy.AuditRule {
			return policy.AuditRule{Namespace: r.GetNamespace(), Prefix: r.GetPrefix()}
		}),
	}
}

// ToProto returns the message for a document.
func ToProto(d policy.Document) *v1.Policy {
	return &v1.Policy{
		Roles:  RolesToProto(d.Roles),
		Quotas: convert(d.Quotas, QuotaToProto),
		Locks:  convert(d.Locks, lockToProto),
		Audit: convert(d.Audit, func(r policy.AuditRule) *v1.AuditRule {
			return &v1.AuditRule{Namespace: r.Namespace, Prefix: r.Prefix}
		}),
	}
}

// RolesToProto returns the messages for a list of roles.
func RolesToProto(roles []policy.Role) []*v1.Role { return convert(roles, roleToProto) }

func roleFromProto(m *v1.Role) policy.Role {
	rules := convert(m.GetRules(), func(r *v1.Rule) policy.Rule {
		return policy.Rule{Actions: r.GetActions(), Namespace: r.GetNamespace(), Prefix: r.GetPrefix()}
	})
	return policy.Role{Name: m.GetName(), Subjects: m.GetSubjects(), Rules: rules}
}

func roleToProto(role policy.Role) *v1.Role {
	rules := convert(role.Rules, func(r policy.Rule) *v1.Rule {
		return &v1.Rule{Actions: r.Actions, Namespace: r.Namespace, Prefix: r.Prefix}
	})
	return &v1.Role{Name: role.Name, Subjects: role.Subjects, Rules: rules}
}

func quotaFromProto(m *v1.Quota) policy.Quota {
	return policy.Quota{
		Namespace: m.GetNamespace(), Principal: m.GetPrincipal(),
		MaxSessions: m.GetMaxSessions(), MaxGrants: m.GetMaxGrants(), MaxWaiters: m.GetMaxWaiters(),
		MaxWatches: m.GetMaxWatches(), MaxBytes: m.GetMaxBytes(), Rate: m.GetRate(), Burst: m.GetBurst(),
	}
}

// QuotaToProto converts a quota to its message.
func QuotaToProto(q policy.Quota) *v1.Quota {
	return &v1.Quota{
		Namespace: q.Namespace, Principal: q.Principal,
		MaxSessions: q.MaxSessions, MaxGrants: q.MaxGrants, MaxWaiters: q.MaxWaiters,
		MaxWatches: q.MaxWatches, MaxBytes: q.MaxBytes, Rate: q.Rate, Burst: q.Burst,
	}
}

func lockFromProto(m *v1.LockPolicy) policy.LockPolicy {
	return policy.LockPolicy{Namespace: m.GetNamespace(), Prefix: m.GetPrefix(), LockSettings: policy.LockSettings{
		MinTTL: millis(m.GetMinTtl()), MaxTTL: millis(m.GetMaxTtl()),
		MinHold: millis(m.GetMinHold()), MaxHold: millis(m.GetMaxHold()), LockDelay: millis(m.GetLockDelay()),
		MaxWaiters: m.GetMaxWaiters(), Permits: m.GetPermits(), Rank: m.GetRank(), Ordering: m.GetOrdering(), Resize: m.GetResize(),
	}}
}

func lockToProto(l policy.LockPolicy) *v1.LockPolicy {
	return &v1.LockPolicy{
		Namespace: l.Namespace, Prefix: l.Prefix, MinTtl: duration(l.MinTTL), MaxTtl: duration(l.MaxTTL),
		MinHold: duration(l.MinHold), MaxHold: duration(l.MaxHold), LockDelay: duration(l.LockDelay),
		MaxWaiters: l.MaxWaiters, Permits: l.Permits, Rank: l.Rank, Ordering: l.Ordering, Resize: l.Resize,
	}
}

// millis rounds away from zero, so that a tiny duration does not become an unset one.
func millis(m *durationpb.Duration) int64 {
	const limit = math.MaxInt64 / 1000 // keeps an overflow from producing a valid value
	return max(-limit, min(m.GetSeconds(), limit))*1000 + int64(m.GetNanos()/1e6+max(-1, min(m.GetNanos()%1e6, 1)))
}

func duration(ms int64) *durationpb.Duration {
	if ms == 0 {
		return nil
	}
	return &durationpb.Duration{Seconds: ms / 1000, Nanos: int32(ms%1000) * 1e6}
}

func convert[From, To any](list []From, f func(From) To) (out []To) {
	for _, element := range list {
		out = append(out, f(element))
	}
	return out
}
