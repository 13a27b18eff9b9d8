package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Class predicts what a command will do, so that it can be rate limited before it is proposed
// (HF-16.4). Commands in flight can make the prediction wrong, so it never decides a result.
type Class uint8

// Classes of commands.
const (
	ClassWork      Class = iota // opens a session, acquires or upgrades
	ClassRenewal                // renews a live session or grant
	ClassCleanup                // ends or weakens a live session, grant or wait
	ClassRetry                  // returns the result of an earlier command
	ClassRedundant              // is allowed, but finds nothing to renew or end
	ClassDenied                 // is not allowed, or names a session that the sender does not have
	ClassAdmin                  // is a change by a cluster administrator or a node
)

// Classification is the result of Classify.
type Classification struct {
	Class Class
	// Namespace is empty for ClassDenied and ClassAdmin.
	Namespace string
	// Period is the TTL or lease that a renewal extends.
	Period lockcmd.Millis
	// Repeats is how often a cleanup of the same target can still succeed after this one.
	Repeats int
}

// Classify predicts the class of a client's command. access must be that of its sender.
func (t *Table) Classify(command lockcmd.Command, access *policy.Access) Classification {
	var result Classification
	switch c := command.(type) { //nolint:gochecksumtype // the other commands are classified by their subject
	case *lockcmd.OpenSession:
		result = t.classifyByNonce(openSessionNonce(c), ClassWork, access.AllowsAny(policy.Lock, c.Namespace, ""))
	case *lockcmd.RevokeGrant:
		result = t.classifyRevokeGrant(c, access)
	case *lockcmd.RequestRelease:
		target := t.classifyRevokeGrant(&lockcmd.RevokeGrant{Grant: c.Grant, Session: c.Session, Namespace: c.Namespace}, access)
		result = classifyControl(access, target.Namespace, target.Class != ClassDenied)
	case *lockcmd.ClearTombstone:
		ts, allowed := t.tombstoneToClear(c, access)
		result = classifyControl(access, c.Namespace, allowed && ts != nil)
	case *lockcmd.Freeze:
		result = classifyControl(access, c.Namespace, access.Allows(policy.Revoke, c.Namespace, c.Prefix))
	case *lockcmd.Thaw:
		result = classifyControl(access, c.Namespace, access.Allows(policy.Revoke, c.Namespace, c.Prefix))
	case *lockcmd.RevokeSession:
		result.Class = ClassDenied
		if s := t.sessions[c.Session]; s.inNamespace(c.Namespace) && s.alive() && access.Allows(policy.Revoke, s.namespace, "") {
			result = Classification{Class: ClassCleanup, Namespace: s.namespace}
		}
	default:
		result = t.classifyBySubject(command, access)
	}
	if result.Class == ClassDenied || result.Class == ClassRedundant && !access.AllowsAny(policy.Lock, result.Namespace, "") {
		return Classification{Class: ClassDenied}
	}
	return result
}

// classifyControl classifies the commands of HF-28. Unlike a revocation, they can be repeated at will, so a
// tenant pays for them as for an acquire.
func classifyControl(access *policy.Access, namespace string, allowed bool) Classification {
	if access.AllowsCluster(policy.Admin) {
		return Classification{Class: ClassAdmin}
	}
	return Classification{Class: classIf(allowed, ClassWork, ClassDenied), Namespace: namespace}
}

func (t *Table) classifyBySubject(command lockcmd.Command, access *policy.Access) Classification {
	subject := command.Subject()
	if subject.Session != 0 {
		s := t.sessions[subject.Session]
		if principal, _ := command.Sender(); !s.inNamespace(subject.Namespace) || s.principal != principal {
			return Classification{Class: ClassDenied}
		}
		if c, ok := command.(*lockcmd.Acquire); ok && c.DeniedClaim(access, s.namespace).Name != "" {
			return Classification{Class: ClassDenied}
		}
		result := t.classifyInSession(s, command, access)
		result.Namespace = s.namespace
		return result
	}
	switch c := command.(type) { //nolint:gochecksumtype // only nodes propose the other commands
	case *lockcmd.Acquire:
		if c.DeniedClaim(access, c.Namespace).Name != "" {
			return Classification{Class: ClassDenied}
		}
		return t.classifyByNonce(acquireNonce(c), ClassWork, true)
	case *lockcmd.Cancel:
		return t.classifyByNonce(cancelNonce(c), ClassRedundant, true)
	case *lockcmd.SetPolicy, *lockcmd.CreateToken, *lockcmd.RevokeToken, *lockcmd.EndGrace:
		return Classification{Class: classIf(access.AllowsCluster(policy.Admin), ClassAdmin, ClassDenied)}
	}
	return Classification{Class: ClassAdmin}
}

func (t *Table) classifyByNonce(key nonceKey, ifNew Class, allowed bool) Classification {
	return Classification{
		Class:     classIf(t.nonces[key] != nil, ClassRetry, classIf(allowed, ifNew, ClassDenied)),
		Namespace: key.namespace,
	}
}

func (t *Table) classifyRevokeGrant(c *lockcmd.RevokeGrant, access *policy.Access) Classification {
	s := t.sessions[c.Session]
	g := t.liveGrant(s, c.Grant)
	if g == nil || !s.inNamespace(c.Namespace) || firstDenied(access, policy.Revoke, s.namespace, g.namedClaims(nil)) != "" {
		return Classification{Class: ClassDenied}
	}
	return Classification{Class: ClassCleanup, Namespace: s.namespace}
}

func (t *Table) classifyInSession(s *session, command lockcmd.Command, access *policy.Access) Classification {
	if !s.alive() {
		return Classification{Class: ClassRedundant}
	}
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no session
	case *lockcmd.RenewSession:
		return Classification{Class: ClassRenewal, Period: s.ttl}
	case *lockcmd.CloseSession:
		return Classification{Class: ClassCleanup}
	case *lockcmd.Renew:
		switch g := t.liveGrant(s, c.Grant); {
		case g == nil:
		case firstDenied(access, policy.Lock, s.namespace, g.claimsToAuthorize(c)) != "":
			return Classification{Class: ClassDenied}
		case g.Lease > 0:
			return Classification{Class: ClassRenewal, Period: min(g.Lease, s.ttl)}
		default:
			return Classification{Class: ClassRenewal, Period: s.ttl}
		}
	case *lockcmd.Acquire:
		return t.classifyRequest(s, &c.Caller, Classification{Class: ClassWork})
	case *lockcmd.Release:
		if g := t.liveGrant(s, c.Grant); g != nil {
			return t.classifyRequest(s, &c.Caller, Classification{Class: ClassCleanup, Repeats: int(g.depth) - 1})
		}
		return t.classifyRequest(s, &c.Caller, Classification{Class: ClassRedundant})
	case *lockcmd.Convert:
		return t.classifyRequest(s, &c.Caller, Classification{Class: t.classifyConversion(s, c, access)})
	case *lockcmd.Cancel:
		if s.waitsByID[c.Request] != nil {
			return Classification{Class: ClassCleanup}
		}
		return t.classifyRequest(s, &c.Caller, Classification{Class: ClassRedundant})
	}
	return Classification{Class: ClassRedundant}
}

// classifyRequest predicts the outcome of deduplicate, and returns ifNew if the command will run.
func (t *Table) classifyRequest(s *session, c *lockcmd.Caller, ifNew Classification) Classification {
	if c.Request == 0 {
		return ifNew
	}
	switch entry := t.findDedupEntry(s, c.Request); {
	case entry != nil:
		return Classification{Class: classIf(entry.rejection == lockcmd.AccessDenied, ClassDenied, ClassRetry)}
	case s.waitsByID[c.Request] != nil:
		return Classification{Class: ClassRetry}
	case c.Request <= max(s.floor, c.Acked):
		return Classification{Class: ClassRedundant}
	}
	return ifNew
}

func (t *Table) classifyConversion(s *session, c *lockcmd.Convert, access *policy.Access) Class {
	g := t.liveGrant(s, c.Grant)
	if g == nil {
		return ClassRedundant
	}
	switch claim, rejection := g.claimToConvert(c.Name); {
	case rejection != lockcmd.NoRejection:
		return ClassRedundant
	case !claim.Mode.Covers(c.Mode):
		return classIf(access.Allows(policy.Lock, s.namespace, claim.Name), ClassWork, ClassDenied)
	case claim.TakesPermits() && c.Mode != lockcmd.None:
		return ClassRedundant
	case claim.Mode == c.Mode, g.pendingConvert != nil && g.pendingConvert.isQueued(), c.Mode == lockcmd.None && len(g.namedClaims(nil)) == 1:
		return ClassRedundant
	}
	return ClassCleanup
}

// liveGrant is like heldGrant, but does not touch the current result.
func (t *Table) liveGrant(s *session, id lockcmd.GrantID) *grant {
	if g := t.grant(id); g != nil && g.session() == s && !g.isEnding() {
		return g
	}
	return nil
}

func classIf(condition bool, then, otherwise Class) Class {
	if condition {
		return then
	}
	return otherwise
}
