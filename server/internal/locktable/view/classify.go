package view

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
func Classify(t locktable.Table, command lockcmd.Command, access *policy.Access) Classification {
	st := locktable.StateOf(t)
	var result Classification
	switch c := command.(type) { //nolint:gochecksumtype // the other commands are classified by their subject
	case *lockcmd.OpenSession:
		result = classifyByNonce(st, state.OpenSessionNonce(c), ClassWork, access.AllowsAny(policy.Lock, c.Namespace, ""))
	case *lockcmd.RevokeGrant:
		result = classifyRevokeGrant(st, c, access)
	case *lockcmd.RequestRelease:
		target := classifyRevokeGrant(st, &lockcmd.RevokeGrant{Grant: c.Grant, Session: c.Session, Namespace: c.Namespace}, access)
		result = classifyControl(access, target.Namespace, target.Class != ClassDenied)
	case *lockcmd.ClearTombstone:
		ts, allowed := admit.TombstoneToClear(st, c, access)
		result = classifyControl(access, c.Namespace, allowed && ts != nil)
	case *lockcmd.Freeze:
		result = classifyControl(access, c.Namespace, access.Allows(policy.Revoke, c.Namespace, c.Prefix))
	case *lockcmd.Thaw:
		result = classifyControl(access, c.Namespace, access.Allows(policy.Revoke, c.Namespace, c.Prefix))
	case *lockcmd.RevokeSession:
		result.Class = ClassDenied
		if s := st.Sessions[c.Session]; s.InNamespace(c.Namespace) && s.Alive() && access.Allows(policy.Revoke, s.Namespace, "") {
			result = Classification{Class: ClassCleanup, Namespace: s.Namespace}
		}
	default:
		result = classifyBySubject(st, command, access)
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

func classifyBySubject(st *state.State, command lockcmd.Command, access *policy.Access) Classification {
	subject := command.Subject()
	if subject.Session != 0 {
		s := st.Sessions[subject.Session]
		if principal, _ := command.Sender(); !s.InNamespace(subject.Namespace) || s.Principal != principal {
			return Classification{Class: ClassDenied}
		}
		if c, ok := command.(*lockcmd.Acquire); ok && c.DeniedClaim(access, s.Namespace).Name != "" {
			return Classification{Class: ClassDenied}
		}
		result := classifyInSession(st, s, command, access)
		result.Namespace = s.Namespace
		return result
	}
	switch c := command.(type) { //nolint:gochecksumtype // only nodes propose the other commands
	case *lockcmd.Acquire:
		if c.DeniedClaim(access, c.Namespace).Name != "" {
			return Classification{Class: ClassDenied}
		}
		return classifyByNonce(st, state.AcquireNonce(c), ClassWork, true)
	case *lockcmd.Cancel:
		return classifyByNonce(st, state.CancelNonce(c), ClassRedundant, true)
	case *lockcmd.SetPolicy, *lockcmd.CreateToken, *lockcmd.RevokeToken, *lockcmd.EndGrace:
		return Classification{Class: classIf(access.AllowsCluster(policy.Admin), ClassAdmin, ClassDenied)}
	}
	return Classification{Class: ClassAdmin}
}

func classifyByNonce(st *state.State, key state.NonceKey, ifNew Class, allowed bool) Classification {
	return Classification{
		Class:     classIf(st.Nonces[key] != nil, ClassRetry, classIf(allowed, ifNew, ClassDenied)),
		Namespace: key.Namespace,
	}
}

func classifyRevokeGrant(st *state.State, c *lockcmd.RevokeGrant, access *policy.Access) Classification {
	s := st.Sessions[c.Session]
	g := st.LiveGrant(s, c.Grant)
	if g == nil || !s.InNamespace(c.Namespace) || admit.FirstDenied(access, policy.Revoke, s.Namespace, g.NamedClaims(nil)) != "" {
		return Classification{Class: ClassDenied}
	}
	return Classification{Class: ClassCleanup, Namespace: s.Namespace}
}

func classifyInSession(st *state.State, s *state.Session, command lockcmd.Command, access *policy.Access) Classification {
	if !s.Alive() {
		return Classification{Class: ClassRedundant}
	}
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no session
	case *lockcmd.RenewSession:
		return Classification{Class: ClassRenewal, Period: s.TTL}
	case *lockcmd.CloseSession:
		return Classification{Class: ClassCleanup}
	case *lockcmd.Renew:
		switch g := st.LiveGrant(s, c.Grant); {
		case g == nil:
		case admit.FirstDenied(access, policy.Lock, s.Namespace, admit.ClaimsToAuthorize(g, c)) != "":
			return Classification{Class: ClassDenied}
		case g.Lease > 0:
			return Classification{Class: ClassRenewal, Period: min(g.Lease, s.TTL)}
		default:
			return Classification{Class: ClassRenewal, Period: s.TTL}
		}
	case *lockcmd.Acquire:
		return classifyRequest(st, s, &c.Caller, Classification{Class: ClassWork})
	case *lockcmd.Release:
		if g := st.LiveGrant(s, c.Grant); g != nil {
			return classifyRequest(st, s, &c.Caller, Classification{Class: ClassCleanup, Repeats: int(g.Depth) - 1})
		}
		return classifyRequest(st, s, &c.Caller, Classification{Class: ClassRedundant})
	case *lockcmd.Convert:
		return classifyRequest(st, s, &c.Caller, Classification{Class: classifyConversion(st, s, c, access)})
	case *lockcmd.Cancel:
		if s.WaitsByID[c.Request] != nil {
			return Classification{Class: ClassCleanup}
		}
		return classifyRequest(st, s, &c.Caller, Classification{Class: ClassRedundant})
	}
	return Classification{Class: ClassRedundant}
}

// classifyRequest predicts the outcome of deduplicate, and returns ifNew if the command will run.
func classifyRequest(st *state.State, s *state.Session, c *lockcmd.Caller, ifNew Classification) Classification {
	if c.Request == 0 {
		return ifNew
	}
	switch entry := st.FindDedupEntry(s, c.Request); {
	case entry != nil:
		return Classification{Class: classIf(entry.Rejection == lockcmd.AccessDenied, ClassDenied, ClassRetry)}
	case s.WaitsByID[c.Request] != nil:
		return Classification{Class: ClassRetry}
	case c.Request <= max(s.Floor, c.Acked):
		return Classification{Class: ClassRedundant}
	}
	return ifNew
}

func classifyConversion(st *state.State, s *state.Session, c *lockcmd.Convert, access *policy.Access) Class {
	g := st.LiveGrant(s, c.Grant)
	if g == nil {
		return ClassRedundant
	}
	switch claim, rejection := g.ClaimToConvert(c.Name); {
	case rejection != lockcmd.NoRejection:
		return ClassRedundant
	case !claim.Mode.Covers(c.Mode):
		return classIf(access.Allows(policy.Lock, s.Namespace, claim.Name), ClassWork, ClassDenied)
	case claim.TakesPermits() && c.Mode != lockcmd.None:
		return ClassRedundant
	case claim.Mode == c.Mode, g.PendingConvert != nil && g.PendingConvert.IsQueued(), c.Mode == lockcmd.None && len(g.NamedClaims(nil)) == 1:
		return ClassRedundant
	}
	return ClassCleanup
}

func classIf(condition bool, then, otherwise Class) Class {
	if condition {
		return then
	}
	return otherwise
}
