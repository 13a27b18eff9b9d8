package encoding

import "github.com/holdfast-dev/holdfast/server/internal/policy"

func (e *Encoder) Document(doc policy.Document) {
	EncodeList(e, doc.Roles, (*Encoder).role)
	EncodeList(e, doc.Quotas, (*Encoder).quota)
	EncodeList(e, doc.Audit, func(e *Encoder, r policy.AuditRule) {
		e.Text(r.Namespace)
		e.Text(r.Prefix)
	})
	if e.Extension(ExtLockPolicies, len(doc.Locks) > 0) {
		EncodeList(e, doc.Locks, (*Encoder).lockPolicy)
	}
	if e.Extension(ExtResize, doc.Resizes()) {
		for _, l := range doc.Locks {
			e.Uint(uint64(l.Resize))
		}
	}
}

func (d *Decoder) Document() (doc policy.Document) {
	doc.Roles = DecodeList(d, (*Decoder).role)
	doc.Quotas = DecodeList(d, (*Decoder).quota)
	doc.Audit = DecodeList(d, func(d *Decoder) policy.AuditRule {
		return policy.AuditRule{Namespace: d.Text(), Prefix: d.Text()}
	})
	if d.Extension(ExtLockPolicies) {
		doc.Locks = DecodeList(d, (*Decoder).lockPolicy)
	}
	if d.Extension(ExtResize) {
		for i := range doc.Locks {
			doc.Locks[i].Resize = uint32(d.Uint())
		}
		d.FailIf(!doc.Resizes())
	}
	return doc
}

func (e *Encoder) role(role policy.Role) {
	e.Text(role.Name)
	e.Strings(role.Subjects)
	EncodeList(e, role.Rules, func(e *Encoder, r policy.Rule) {
		e.Strings(r.Actions)
		e.Text(r.Namespace)
		e.Text(r.Prefix)
	})
}

func (d *Decoder) role() policy.Role {
	return policy.Role{Name: d.Text(), Subjects: d.Strings(), Rules: DecodeList(d, func(d *Decoder) policy.Rule {
		return policy.Rule{Actions: d.Strings(), Namespace: d.Text(), Prefix: d.Text()}
	})}
}

func (e *Encoder) quota(q policy.Quota) {
	e.Text(q.Namespace)
	e.Text(q.Principal)
	e.Uint(uint64(q.MaxSessions))
	e.Uint(uint64(q.MaxGrants))
	e.Uint(uint64(q.MaxWaiters))
	e.Uint(uint64(q.MaxWatches))
	e.Uint(q.MaxBytes)
	e.Uint(uint64(q.Rate))
	e.Uint(uint64(q.Burst))
}

func (d *Decoder) quota() policy.Quota {
	return policy.Quota{
		Namespace: d.Text(), Principal: d.Text(),
		MaxSessions: uint32(d.Uint()), MaxGrants: uint32(d.Uint()), MaxWaiters: uint32(d.Uint()),
		MaxWatches: uint32(d.Uint()), MaxBytes: d.Uint(), Rate: uint32(d.Uint()), Burst: uint32(d.Uint()),
	}
}

func (e *Encoder) lockPolicy(l policy.LockPolicy) {
	e.Text(l.Namespace)
	e.Text(l.Prefix)
	e.Int(l.MinTTL)
	e.Int(l.MaxTTL)
	e.Int(l.MinHold)
	e.Int(l.MaxHold)
	e.Int(l.LockDelay)
	e.Uint(uint64(l.MaxWaiters))
	e.Uint(uint64(l.Permits))
	e.Uint(uint64(l.Rank))
	e.Text(l.Ordering)
}

func (d *Decoder) lockPolicy() policy.LockPolicy {
	return policy.LockPolicy{Namespace: d.Text(), Prefix: d.Text(), LockSettings: policy.LockSettings{
		MinTTL: d.Int(), MaxTTL: d.Int(), MinHold: d.Int(), MaxHold: d.Int(), LockDelay: d.Int(),
		MaxWaiters: uint32(d.Uint()), Permits: uint32(d.Uint()), Rank: uint32(d.Uint()), Ordering: d.Text(),
	}}
}
