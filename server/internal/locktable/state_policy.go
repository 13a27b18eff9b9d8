package locktable

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// This file encodes and restores the policy.

// encode writes the policy. A tag is unambiguous only at the end of the record, so a new field of a
// role, rule or quota must be an extension there that lists the values for all elements.
func (p *storedPolicy) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordPolicy)
	e.Uint(p.revision)
	e.document(p.document)
	if e.extension(extPreviousPolicy, !p.previous.Equal(policy.Document{})) {
		e.document(p.previous)
	}
	e.extension(extRolledBack, p.rolledBack)
	return e.Encoder
}

func (p *storedPolicy) decode(d *decoder) {
	p.revision, p.document = d.Uint(), d.document()
	if d.extension(extPreviousPolicy) {
		p.previous = d.document()
	}
	p.rolledBack = d.extension(extRolledBack)
}

func (e *encoder) document(doc policy.Document) {
	encodeList(e, doc.Roles, (*encoder).role)
	encodeList(e, doc.Quotas, (*encoder).quota)
	encodeList(e, doc.Audit, func(e *encoder, r policy.AuditRule) {
		e.Text(r.Namespace)
		e.Text(r.Prefix)
	})
	if e.extension(extLockPolicies, len(doc.Locks) > 0) {
		encodeList(e, doc.Locks, (*encoder).lockPolicy)
	}
}

func (d *decoder) document() (doc policy.Document) {
	doc.Roles = decodeList(d, (*decoder).role)
	doc.Quotas = decodeList(d, (*decoder).quota)
	doc.Audit = decodeList(d, func(d *decoder) policy.AuditRule {
		return policy.AuditRule{Namespace: d.Text(), Prefix: d.Text()}
	})
	if d.extension(extLockPolicies) {
		doc.Locks = decodeList(d, (*decoder).lockPolicy)
	}
	return doc
}

func (e *encoder) role(role policy.Role) {
	e.Text(role.Name)
	e.strings(role.Subjects)
	encodeList(e, role.Rules, func(e *encoder, r policy.Rule) {
		e.strings(r.Actions)
		e.Text(r.Namespace)
		e.Text(r.Prefix)
	})
}

func (d *decoder) role() policy.Role {
	return policy.Role{Name: d.Text(), Subjects: d.strings(), Rules: decodeList(d, func(d *decoder) policy.Rule {
		return policy.Rule{Actions: d.strings(), Namespace: d.Text(), Prefix: d.Text()}
	})}
}

func (e *encoder) quota(q policy.Quota) {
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

func (d *decoder) quota() policy.Quota {
	return policy.Quota{
		Namespace: d.Text(), Principal: d.Text(),
		MaxSessions: uint32(d.Uint()), MaxGrants: uint32(d.Uint()), MaxWaiters: uint32(d.Uint()),
		MaxWatches: uint32(d.Uint()), MaxBytes: d.Uint(), Rate: uint32(d.Uint()), Burst: uint32(d.Uint()),
	}
}

func (e *encoder) lockPolicy(l policy.LockPolicy) {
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

func (d *decoder) lockPolicy() policy.LockPolicy {
	return policy.LockPolicy{Namespace: d.Text(), Prefix: d.Text(), LockSettings: policy.LockSettings{
		MinTTL: d.Int(), MaxTTL: d.Int(), MinHold: d.Int(), MaxHold: d.Int(), LockDelay: d.Int(),
		MaxWaiters: uint32(d.Uint()), Permits: uint32(d.Uint()), Rank: uint32(d.Uint()), Ordering: d.Text(),
	}}
}

func (l *loader) loadPolicy(record string) error {
	var stored storedPolicy
	d := newDecoder(record[1:])
	stored.decode(d)
	if err := d.end(record); err != nil {
		return err
	}
	compiled, err := policy.Compile(stored.document)
	if err != nil {
		return fmt.Errorf("%w: invalid policy: %w", lockcmd.ErrCorrupt, err)
	}
	l.t.installPolicy(compiled, &stored)
	return nil
}
