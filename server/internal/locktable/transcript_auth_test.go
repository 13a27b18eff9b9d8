package locktable_test

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

var adminGroups = []string{policy.AdminGroup}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// sender reads the principal and groups options. A principal without a colon is an administrator.
func (in *inputLine) sender(fallback string) (principal string, groups []string) {
	principal = in.text("principal", fallback)
	if principal != "" && !strings.Contains(principal, ":") {
		return principal, adminGroups
	}
	return principal, splitList(in.text("groups", ""))
}

// adminCommand reads a revocation, or a change to the policy or tokens. It returns nil for other verbs.
func (s *script) adminCommand(in *inputLine) lockcmd.Command {
	principal, groups := in.sender("")
	switch in.verb {
	case "revoke":
		return &lockcmd.RevokeGrant{
			Principal: principal, Groups: groups,
			Grant: grant(in), Session: lockcmd.SessionID(in.number("session", 0)), Namespace: in.text("ns", ""), Reason: in.rest(),
		}
	case "revoke-session":
		return &lockcmd.RevokeSession{
			Principal: principal, Groups: groups, Session: s.session(in, in.next()), Namespace: in.text("ns", ""), Reason: in.rest(),
		}
	case "request-release":
		return &lockcmd.RequestRelease{Principal: principal, Groups: groups, Grant: grant(in), RevokeAfter: in.millis("within"), Reason: in.rest()}
	case "clear":
		return &lockcmd.ClearTombstone{Principal: principal, Groups: groups, Grant: grant(in), Namespace: in.text("ns", "default"), Name: in.next()}
	case "freeze":
		return &lockcmd.Freeze{
			Principal: principal, Groups: groups, Namespace: in.text("ns", "default"), Prefix: in.next(), Reason: in.text("reason", "repairs"),
		}
	case "end-grace":
		return &lockcmd.EndGrace{Principal: principal, Groups: groups}
	case "thaw":
		return &lockcmd.Thaw{Principal: principal, Groups: groups, Namespace: in.text("ns", "default"), Prefix: in.next()}
	case "policy":
		c := &lockcmd.SetPolicy{Principal: principal, Groups: groups, Policy: s.draft, CheckRevision: in.has("revision")}
		c.ExpectedRevision, s.draft = uint64(in.number("revision", 0)), policy.Document{}
		return c
	case "create-token":
		return &lockcmd.CreateToken{
			Principal: principal, Groups: groups, ID: in.next(), Name: in.text("name", "billing"),
			Hash: sha256.Sum256([]byte(in.text("secret", ""))), CreatedAt: in.number("now", 0), ExpiresAt: in.number("expires", 1000),
		}
	case "revoke-token":
		return &lockcmd.RevokeToken{Principal: principal, Groups: groups, ID: in.next()}
	}
	return nil
}

// authDirective adds to the next policy, or prints the tokens or a tenant's usage.
func (s *script) authDirective(in *inputLine) (out []string) {
	switch in.verb {
	case "allow":
		s.draft.Roles = append(s.draft.Roles, policy.Role{
			Name: fmt.Sprint("role-", len(s.draft.Roles)), Subjects: splitList(in.next()),
			Rules: []policy.Rule{{Actions: splitList(in.next()), Namespace: in.next(), Prefix: in.next()}},
		})
	case "quota":
		s.draft.Quotas = append(s.draft.Quotas, policy.Quota{
			Namespace: in.text("ns", ""), Principal: in.text("principal", ""),
			MaxSessions: uint32(in.number("sessions", 0)), MaxGrants: uint32(in.number("grants", 0)),
			MaxWaiters: uint32(in.number("waiters", 0)), MaxBytes: uint64(in.number("bytes", 0)),
		})
	case "audit":
		s.draft.Audit = append(s.draft.Audit, policy.AuditRule{Namespace: in.text("ns", "*"), Prefix: in.next()})
	case "lock-policy":
		s.draft.Locks = append(s.draft.Locks, policy.LockPolicy{Namespace: "*", Prefix: in.next(), LockSettings: policy.LockSettings{
			MinTTL: in.millis("min-ttl"), MaxTTL: in.millis("max-ttl"), MinHold: in.millis("min-hold"), MaxHold: in.millis("max-hold"),
			LockDelay: in.millis("delay"), MaxWaiters: uint32(in.number("waiters", 0)),
		}})
	case "resize":
		s.draft.Locks = append(s.draft.Locks, policy.LockPolicy{
			Namespace: lockcmd.DefaultNamespace, Prefix: in.next(), LockSettings: policy.LockSettings{Resize: uint32(in.parseInt(in.next()))},
		})
	case "usage":
		return []string{fmt.Sprintf("%+v", s.ensureTable().Usage(lockcmd.NamespaceScope, in.text("ns", lockcmd.DefaultNamespace)))}
	case "tokens":
		tokens, more := s.ensureTable().AdmissionState().Tokens.List(in.text("after", ""), int(in.number("limit", 100)))
		var ids []string
		for _, token := range tokens {
			ids = append(ids, token.ID)
		}
		return []string{fmt.Sprintf("tokens %v more=%v", ids, more)}
	}
	return nil
}
