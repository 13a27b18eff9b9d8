package rpc

import (
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// subject is what a command is about, for the message of its refusal.
type subject struct {
	session   locktable.SessionID
	grant     locktable.GrantID
	request   uint64
	nonce     string // instead of a request id, of a call that opens its session
	name      string
	namespace string // that the command expects, if any
}

func subjectOf(command locktable.Command) subject {
	switch c := command.(type) {
	case *locktable.OpenSession:
		return subject{nonce: c.Nonce}
	case *locktable.RenewSession:
		return subject{session: c.Session}
	case *locktable.CloseSession:
		return subject{session: c.Session}
	case *locktable.Acquire:
		if c.Session == 0 {
			return subject{nonce: c.Nonce}
		}
		return subject{session: c.Session, request: c.Request}
	case *locktable.Release:
		return subject{session: c.Session, request: c.Request, grant: c.Grant, namespace: c.Namespace}
	case *locktable.Convert:
		return subject{session: c.Session, request: c.Request, grant: c.Grant, namespace: c.Namespace, name: c.Name}
	case *locktable.Renew:
		return subject{session: c.Session, request: c.Request, grant: c.Grant, namespace: c.Namespace}
	case *locktable.Cancel:
		return subject{session: c.Session, request: c.Request}
	case *locktable.RevokeGrant:
		return subject{grant: c.Grant, namespace: c.Namespace}
	case *locktable.RevokeSession:
		return subject{session: c.Session, namespace: c.Namespace}
	}
	return subject{}
}

// refusal gives the error for a command that Apply refused.
func refusal(command locktable.Command, a *answer) *v1.Error {
	of := subjectOf(command)
	if of.session == 0 {
		of.session = a.Session
	}
	detail := refusalOf(of, command, a)
	if of.grant != 0 && of.request == 1 && a.Rejection == locktable.RequestIDReused {
		detail.Hint = "use a new request ID; if an acquire opened this session, that was request 1, so count from 2"
	}
	if hint := revokeHint(command, a); hint != "" {
		detail.Hint = hint
	}
	detail.Ended = endReasons[a.Ended]
	detail.Stamp = a.stamp()
	return detail
}

// revokeHint returns the hint for a revocation whose target does not exist, or "". The usual hints
// for these errors address the holder.
func revokeHint(command locktable.Command, a *answer) string {
	if a.Rejection != locktable.NotHolder && a.Rejection != locktable.SessionExpired && a.Rejection != locktable.SessionNotFound {
		return ""
	}
	switch command.(type) {
	case *locktable.RevokeGrant:
		return "nothing was revoked; check the ID and the namespace: `holdfast get NAME` lists the current grants"
	case *locktable.RevokeSession:
		return "nothing was revoked; check the ID and the namespace: `holdfast sessions` lists the open sessions"
	}
	return ""
}

// newNonce is the hint for a nonce that was meant for another request than the one that had it first.
const newNonce = "take a new nonce for each new request, and repeat one only to retry"

func refusalOf(of subject, command locktable.Command, a *answer) *v1.Error {
	var at place
	switch a.Rejection {
	case locktable.SessionExpired:
		detail := fail(v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED, of.session, endWord(a.Ended, a.Detail))
		if of.grant != 0 {
			detail.Hint = "the grant ended with its session; acquire the lock again"
		}
		if of.nonce != "" {
			detail.Hint = newNonce
		}
		return detail
	case locktable.SessionNotFound:
		detail := fail(v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND, of.session)
		if of.grant != 0 {
			detail.Hint = "check the session ID and the namespace; if they are correct, the grant has ended"
		}
		return of.withNamespace(detail)
	case locktable.NotHolder:
		return of.withNamespace(notHolder(of))
	case locktable.StaleRequest:
		return fail(v1.ErrorReason_ERROR_REASON_STALE_REQUEST, of.request, a.Floor)
	case locktable.RequestIDReused:
		detail := fail(v1.ErrorReason_ERROR_REASON_REQUEST_ID_REUSED, of.request, of.session)
		if of.nonce != "" {
			detail.Message = fmt.Sprintf("nonce %q was used before for a different request", of.nonce)
			detail.Hint = newNonce
		}
		return detail
	case locktable.ConversionWaiting:
		return fail(v1.ErrorReason_ERROR_REASON_CONVERSION_WAITING, of.grant)
	case locktable.LastClaim:
		return at.invalid("name", fmt.Sprintf("%s is the last name of grant %d", of.name, of.grant),
			"release the grant instead")
	case locktable.NoSuchClaim:
		if of.name == "" {
			return at.invalid("name", fmt.Sprintf("grant %d has several names", of.grant), "name one of them")
		}
		return at.invalid("name", fmt.Sprintf("%s is not a name of grant %d", of.name, of.grant), "")
	case locktable.QueueFull:
		detail := fail(v1.ErrorReason_ERROR_REASON_QUEUE_FULL, a.Name, a.Limit)
		return limited(detail, a, "a name of the request", "waiters")
	case locktable.QuotaExceeded:
		return quotaExceeded(of, command, a)
	case locktable.PermissionDenied:
		return fail(v1.ErrorReason_ERROR_REASON_PERMISSION_DENIED, of.session)
	case locktable.InvalidEpoch:
		return at.invalid("epoch", "would not rise", "from 1 to 32767, above the present one")
	case locktable.InvalidVersion:
		return at.invalid("version", "not a semantics version that this node knows", "")
	}
	return fail(v1.ErrorReason_ERROR_REASON_INTERNAL)
}

// notHolder says who does not hold a grant. Only a revocation can lack a session.
func notHolder(of subject) *v1.Error {
	holder := "anybody"
	if of.session != 0 {
		holder = fmt.Sprintf("session %d", of.session)
	}
	return fail(v1.ErrorReason_ERROR_REASON_NOT_HOLDER, of.grant, holder)
}

// withNamespace adds to an error message the namespace to which the command was restricted.
func (s subject) withNamespace(detail *v1.Error) *v1.Error {
	if s.namespace != "" {
		detail.Message += " in namespace " + s.namespace
	}
	return detail
}

// limited names the limit that was passed. A refusal that is given again does not know it any more
// (HF-7.2).
func limited(detail *v1.Error, a *answer, who, what string) *v1.Error {
	if a.First != 0 {
		detail.Message = fmt.Sprintf("%s had the most %s allowed when this request was first answered, at index %d",
			who, what, a.First)
		return detail
	}
	detail.Limit = fmt.Sprintf("at most %d %s", a.Limit, what)
	return detail
}

func quotaExceeded(of subject, command locktable.Command, a *answer) *v1.Error {
	who, what := fmt.Sprintf("session %d", of.session), "grants"
	switch c := command.(type) {
	case *locktable.OpenSession:
		who, what = "the principal", "sessions"
	case *locktable.Acquire:
		if c.Session == 0 {
			who, what = "the principal", "sessions"
		}
	}
	detail := limited(fail(v1.ErrorReason_ERROR_REASON_QUOTA_EXCEEDED, who, a.Limit, what), a, who, what)
	switch {
	case a.First != 0:
		detail.Hint = "release something first; or the memory of the cluster was full"
	case a.Limit == 0: // see locktable.SetMemoryFull
		detail.Message, detail.Limit = "the memory of the cluster is full, so it takes no new "+what, "the memory of the leader"
		detail.Hint = "release or revoke something (holdfast sessions tells who holds how much), or give the nodes more memory"
	}
	return detail
}

// endWords says in words why something ended.
var endWords = map[locktable.EndReason]string{
	locktable.NotEnded:          "it has not",
	locktable.Released:          "released",
	locktable.Closed:            "closed",
	locktable.Abandoned:         "abandoned by its client",
	locktable.SessionTTLExpired: "session expired",
	locktable.LeaseExpired:      "lease expired",
	locktable.MaxHoldExpired:    "longest hold reached",
	locktable.RevokedByOperator: "revoked",
	locktable.VictimReleased:    "victim of a deadlock",
	locktable.Restored:          "the cluster was restored",
}

func endWord(reason locktable.EndReason, detail string) string {
	if detail == "" {
		return endWords[reason]
	}
	return endWords[reason] + ": " + detail
}
