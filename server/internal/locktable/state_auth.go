package locktable

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// This file encodes and restores the policy and the API tokens.

func encodeList[T any](e *encoder, list []T, encode func(*encoder, T)) {
	e.uint(uint64(len(list)))
	for _, element := range list {
		encode(e, element)
	}
}

func decodeList[T any](d *decoder, decode func(*decoder) T) (list []T) {
	for n := d.size(); n > 0 && !d.failed; n-- {
		list = append(list, decode(d))
	}
	return list
}

func (e *encoder) strings(list []string) {
	e.uint(uint64(len(list)))
	for _, s := range list {
		e.string(s)
	}
}

func (d *decoder) strings() (list []string) {
	for range d.size() {
		list = append(list, d.string())
	}
	return list
}

// encode writes the policy. A tag is unambiguous only at the end of the record, so a new field of a
// role, rule or quota must be an extension there that lists the values for all elements.
func (p *storedPolicy) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordPolicy)
	e.uint(p.revision)
	e.document(p.document)
	return e
}

func (p *storedPolicy) decode(d *decoder) { p.revision, p.document = d.uint(), d.document() }

func (e *encoder) document(doc policy.Document) {
	encodeList(e, doc.Roles, (*encoder).role)
	encodeList(e, doc.Quotas, (*encoder).quota)
	encodeList(e, doc.Audit, func(e *encoder, r policy.AuditRule) {
		e.string(r.Namespace)
		e.string(r.Prefix)
	})
	if e.extension(extLockPolicies, len(doc.Locks) > 0) {
		encodeList(e, doc.Locks, (*encoder).lockPolicy)
	}
}

func (d *decoder) document() (doc policy.Document) {
	doc.Roles = decodeList(d, (*decoder).role)
	doc.Quotas = decodeList(d, (*decoder).quota)
	doc.Audit = decodeList(d, func(d *decoder) policy.AuditRule {
		return policy.AuditRule{Namespace: d.string(), Prefix: d.string()}
	})
	if d.extension(extLockPolicies) {
		doc.Locks = decodeList(d, (*decoder).lockPolicy)
	}
	return doc
}

func (e *encoder) role(role policy.Role) {
	e.string(role.Name)
	e.strings(role.Subjects)
	encodeList(e, role.Rules, func(e *encoder, r policy.Rule) {
		e.strings(r.Actions)
		e.string(r.Namespace)
		e.string(r.Prefix)
	})
}

func (d *decoder) role() policy.Role {
	return policy.Role{Name: d.string(), Subjects: d.strings(), Rules: decodeList(d, func(d *decoder) policy.Rule {
		return policy.Rule{Actions: d.strings(), Namespace: d.string(), Prefix: d.string()}
	})}
}

func (e *encoder) quota(q policy.Quota) {
	e.string(q.Namespace)
	e.string(q.Principal)
	e.uint(uint64(q.MaxSessions))
	e.uint(uint64(q.MaxGrants))
	e.uint(uint64(q.MaxWaiters))
	e.uint(uint64(q.MaxWatches))
	e.uint(q.MaxBytes)
	e.uint(uint64(q.Rate))
	e.uint(uint64(q.Burst))
}

func (d *decoder) quota() policy.Quota {
	return policy.Quota{
		Namespace: d.string(), Principal: d.string(),
		MaxSessions: uint32(d.uint()), MaxGrants: uint32(d.uint()), MaxWaiters: uint32(d.uint()),
		MaxWatches: uint32(d.uint()), MaxBytes: d.uint(), Rate: uint32(d.uint()), Burst: uint32(d.uint()),
	}
}

func (e *encoder) lockPolicy(l policy.LockPolicy) {
	e.string(l.Namespace)
	e.string(l.Prefix)
	e.int(l.MinTTL)
	e.int(l.MaxTTL)
	e.int(l.MinHold)
	e.int(l.MaxHold)
	e.int(l.LockDelay)
	e.uint(uint64(l.MaxWaiters))
	e.uint(uint64(l.Permits))
	e.uint(uint64(l.Rank))
	e.string(l.Ordering)
}

func (d *decoder) lockPolicy() policy.LockPolicy {
	return policy.LockPolicy{Namespace: d.string(), Prefix: d.string(), LockSettings: policy.LockSettings{
		MinTTL: d.int(), MaxTTL: d.int(), MinHold: d.int(), MaxHold: d.int(), LockDelay: d.int(),
		MaxWaiters: uint32(d.uint()), Permits: uint32(d.uint()), Rank: uint32(d.uint()), Ordering: d.string(),
	}}
}

func (token *storedToken) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordToken)
	e.apiToken(token.APIToken)
	e.index(token.revokedAt)
	return e
}

func (token *storedToken) decode(d *decoder) {
	token.APIToken, token.revokedAt = d.apiToken(), d.index()
}

func (e *encoder) apiToken(token APIToken) {
	e.string(token.ID)
	e.string(token.Name)
	e.string(string(token.Hash[:]))
	e.int(token.CreatedAt)
	e.int(token.ExpiresAt)
	e.string(token.CreatedBy)
}

func (d *decoder) apiToken() (token APIToken) {
	token.ID = d.string()
	token.Name = d.string()
	hash := d.borrowString()
	d.failed = d.failed || len(hash) != len(token.Hash)
	copy(token.Hash[:], hash)
	token.CreatedAt = d.int()
	token.ExpiresAt = d.int()
	token.CreatedBy = d.string()
	return token
}

func (l *loader) loadPolicy(record string) error {
	var stored storedPolicy
	d := &decoder{rest: record[1:]}
	stored.decode(d)
	if err := d.end(record); err != nil {
		return err
	}
	compiled, err := policy.Compile(stored.document)
	if err != nil {
		return fmt.Errorf("%w: invalid policy: %w", ErrCorrupt, err)
	}
	l.t.installPolicy(compiled, stored.revision)
	return nil
}

func (l *loader) buildTokens() {
	t := l.t
	for _, id := range slices.Sorted(maps.Keys(t.apiTokens)) {
		token := t.apiTokens[id]
		t.store.add(token)
		if token.isRevoked() {
			t.revokedAPITokens.push(token)
		} else {
			t.admission.apiTokens = append(t.admission.apiTokens, &token.APIToken)
		}
	}
	revoked := t.revokedAPITokens.all()
	sort.Slice(revoked, func(i, j int) bool { return revoked[i].revokedAt.before(revoked[j].revokedAt) })
}
