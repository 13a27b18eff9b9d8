package logcodec

import (
	"slices"
	"unicode/utf8"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Decoder converts frames to lock table commands. It reuses the memory of the most frequent commands
// from one entry to the next. The zero value is ready to use, by one goroutine at a time.
type Decoder struct {
	commandBuf []locktable.Command
	acquireBuf []locktable.Acquire
	releaseBuf []locktable.Release
	claimBuf   []locktable.Claim
	sender     sender
	err        error // set if a conversion in the current entry failed
}

// appendTo appends v to *buf and returns a pointer to the copy.
func appendTo[T any](buf *[]T, v T) *T {
	*buf = append(*buf, v)
	return &(*buf)[len(*buf)-1]
}

func (d *Decoder) entry(m *logv1.Entry) (Entry, error) {
	*d = Decoder{
		commandBuf: d.commandBuf[:0],
		acquireBuf: d.acquireBuf[:0],
		releaseBuf: d.releaseBuf[:0],
		claimBuf:   d.claimBuf[:0],
	}
	for _, c := range m.Commands {
		d.commandBuf = append(d.commandBuf, d.command(c))
		if d.err != nil {
			return Entry{}, d.err
		}
	}
	return Entry{Proposal: m.Proposal, Version: m.SemanticsVersion, Stamp: m.StampMs, Commands: d.commandBuf}, nil
}

func (d *Decoder) command(command *logv1.Command) locktable.Command {
	principal, groups := d.readSender(command)
	caller := func(session, request, acked uint64) locktable.Caller {
		return locktable.Caller{Principal: principal, Groups: groups, Session: locktable.SessionID(session), Request: request, Acked: acked}
	}
	switch c := command.Command.(type) {
	case *logv1.Command_Bootstrap:
		m := c.Bootstrap
		return &locktable.Bootstrap{
			ClusterID:  d.str(m.ClusterId),
			SessionKey: m.SessionKey,
			TokenFloor: m.TokenFloor,
		}
	case *logv1.Command_OpenSession:
		m := c.OpenSession
		return &locktable.OpenSession{
			Principal: principal,
			Groups:    groups,
			Namespace: d.str(m.Namespace),
			TTL:       m.TtlMs,
			Metadata:  d.str(m.Metadata),
			Nonce:     d.str(m.Nonce),
		}
	case *logv1.Command_RenewSession:
		m := c.RenewSession
		return &locktable.RenewSession{
			Principal: principal,
			Groups:    groups,
			Session:   locktable.SessionID(m.SessionId),
			Acked:     m.Acked,
		}
	case *logv1.Command_CloseSession:
		m := c.CloseSession
		return &locktable.CloseSession{
			Principal: principal,
			Groups:    groups,
			Session:   locktable.SessionID(m.SessionId),
			Abandon:   m.Abandon,
		}
	case *logv1.Command_Acquire:
		m := c.Acquire
		return appendTo(&d.acquireBuf, locktable.Acquire{
			Caller:     caller(m.SessionId, m.RequestId, m.Acked),
			Owner:      d.str(m.Owner),
			Claims:     d.claims(m.Claims),
			WaitLimit:  m.WaitMs,
			Priority:   m.Priority,
			OnDeadlock: deadlockAction(m.ReleaseOwner),
			NoReentry:  m.NotReentrant,
			Parents:    decodeGrantRefs(m.Parents),
			Enclosing:  decodeGrantRefs(m.Enclosing),
			Namespace:  d.str(m.Namespace),
			TTL:        m.TtlMs,
			Nonce:      d.str(m.Nonce),
			GrantOptions: locktable.GrantOptions{
				Declaration: d.declaration(m.Declaration),
				Lease:       m.LeaseMs,
				MaxHold:     m.MaxHoldMs,
				MinHold:     m.MinHoldMs,
				LockDelay:   m.LockDelayMs,
				Metadata:    d.str(m.Metadata),

				NotifyContention: m.NotifyContention,
			},
		})
	case *logv1.Command_Release:
		m := c.Release
		return appendTo(&d.releaseBuf, locktable.Release{
			Caller:    caller(m.SessionId, m.RequestId, m.Acked),
			Grant:     locktable.GrantID(m.GrantId),
			Namespace: d.str(m.Namespace),

			WaiveMinHold: m.WaiveMinHold,
		})
	case *logv1.Command_Convert:
		m := c.Convert
		return &locktable.Convert{
			Caller:     caller(m.SessionId, m.RequestId, m.Acked),
			Grant:      locktable.GrantID(m.GrantId),
			Name:       d.str(m.Name),
			Mode:       d.mode(m.Mode),
			WaitLimit:  m.WaitMs,
			Priority:   m.Priority,
			OnDeadlock: deadlockAction(m.ReleaseOwner),
			Parents:    decodeGrantRefs(m.Parents),
			Namespace:  d.str(m.Namespace),
		}
	case *logv1.Command_Renew:
		m := c.Renew
		return &locktable.Renew{
			Caller:       caller(m.SessionId, m.RequestId, m.Acked),
			Grant:        locktable.GrantID(m.GrantId),
			Namespace:    d.str(m.Namespace),
			Lease:        m.LeaseMs,
			MinHold:      m.MinHoldMs,
			ShortenAfter: m.ShortenAfter,
		}
	case *logv1.Command_Cancel:
		m := c.Cancel
		return &locktable.Cancel{
			Caller:    caller(m.SessionId, m.Target, m.Acked),
			Nonce:     d.str(m.Nonce),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RevokeGrant:
		m := c.RevokeGrant
		return &locktable.RevokeGrant{
			Principal: principal,
			Groups:    groups,
			Grant:     locktable.GrantID(m.GrantId),
			Reason:    d.str(m.Reason),
			Session:   locktable.SessionID(m.SessionId),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RevokeSession:
		m := c.RevokeSession
		return &locktable.RevokeSession{
			Principal: principal,
			Groups:    groups,
			Session:   locktable.SessionID(m.SessionId),
			Reason:    d.str(m.Reason),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RequestRelease:
		m := c.RequestRelease
		return &locktable.RequestRelease{
			Principal: principal, Groups: groups, Grant: locktable.GrantID(m.GrantId), Session: locktable.SessionID(m.SessionId),
			Namespace: d.str(m.Namespace), Reason: d.str(m.Reason), RevokeAfter: m.RevokeAfterMs,
		}
	case *logv1.Command_ClearTombstone:
		m := c.ClearTombstone
		return &locktable.ClearTombstone{
			Principal: principal, Groups: groups, Grant: locktable.GrantID(m.GrantId), Namespace: d.str(m.Namespace), Name: d.str(m.Name),
		}
	case *logv1.Command_Freeze:
		m := c.Freeze
		return &locktable.Freeze{
			Principal: principal, Groups: groups, Namespace: d.str(m.Namespace), Prefix: d.str(m.Prefix), Reason: d.str(m.Reason),
		}
	case *logv1.Command_Thaw:
		return &locktable.Thaw{Principal: principal, Groups: groups, Namespace: d.str(c.Thaw.Namespace), Prefix: d.str(c.Thaw.Prefix)}
	case *logv1.Command_SetLimits:
		m := c.SetLimits
		return &locktable.SetLimits{
			Limits: locktable.Limits{
				WaitersPerName:       m.WaitersPerName,
				GrantsPerSession:     m.GrantsPerSession,
				SessionsPerPrincipal: m.SessionsPerPrincipal,
			},
		}
	case *logv1.Command_SetSemantics:
		// Applying this would reject a command that newer nodes accept, and the replicas would diverge.
		if version := c.SetSemantics.Version; version > locktable.MaxSemanticsVersion {
			d.err = datadir.UnsupportedVersionf("entry activates semantics version %d, but this version supports up to %d",
				version, locktable.MaxSemanticsVersion)
		}
		return &locktable.SetSemantics{Version: c.SetSemantics.Version}
	case *logv1.Command_BeginTerm:
		m := c.BeginTerm
		if m.StartGrace > uint32(locktable.GraceAfterRevert) {
			d.err = datadir.UnsupportedVersionf("entry has the unknown grace cause %d", m.StartGrace)
		}
		return &locktable.BeginTerm{TokenFloor: m.TokenFloor, GracePeriod: m.GracePeriodMs, StartGrace: locktable.GraceCause(m.StartGrace)}
	case *logv1.Command_EndGrace:
		return &locktable.EndGrace{Principal: principal, Groups: groups}
	case *logv1.Command_Recover:
		return &locktable.Recover{
			Epoch: c.Recover.Epoch, SessionKey: c.Recover.SessionKey, Grace: c.Recover.GraceMs, TokenOffset: c.Recover.TokenOffset,
		}
	case *logv1.Command_RecordAction:
		m := c.RecordAction
		return &locktable.RecordAction{
			Principal: principal, Groups: groups,
			Action: d.str(m.Action), Target: d.str(m.Target), Result: d.str(m.Result), Reason: d.str(m.Reason),
		}
	case *logv1.Command_SetCapacity:
		return &locktable.SetCapacity{Capacity: locktable.Capacity{Bytes: c.SetCapacity.Bytes, MinShare: c.SetCapacity.MinShare}}
	case *logv1.Command_SetMemoryFull:
		return &locktable.SetMemoryFull{Full: c.SetMemoryFull.Full}
	case *logv1.Command_SetPolicy:
		m := c.SetPolicy
		return &locktable.SetPolicy{
			Principal:        principal,
			Groups:           groups,
			Policy:           d.policy(m.Policy),
			CheckRevision:    m.CheckRevision,
			ExpectedRevision: m.ExpectedRevision,
			Rollback:         m.Rollback,
		}
	case *logv1.Command_CreateToken:
		m := c.CreateToken
		return &locktable.CreateToken{
			Principal: principal,
			Groups:    groups,
			ID:        d.str(m.Id),
			Name:      d.str(m.Name),
			Hash:      d.tokenHash(m.Hash),
			CreatedAt: m.CreatedAtMs,
			ExpiresAt: m.ExpiresAtMs,
		}
	case *logv1.Command_RevokeToken:
		return &locktable.RevokeToken{Principal: principal, Groups: groups, ID: d.str(c.RevokeToken.Id)}
	case *logv1.Command_EnableSharding:
		return &locktable.EnableSharding{Name: d.str(c.EnableSharding.Name), IsDirectory: c.EnableSharding.IsDirectory}
	case *logv1.Command_AttachDirectory:
		m := c.AttachDirectory
		return &locktable.AttachDirectory{Guard: d.guard(m.Fence), DirectoryID: d.str(m.DirectoryId), DirectoryEpoch: m.DirectoryEpoch}
	case *logv1.Command_SetPlacement:
		return d.setPlacement(c.SetPlacement)
	case *logv1.Command_Reconcile:
		return &locktable.Reconcile{Guard: d.guard(c.Reconcile.Fence), TokenFloor: c.Reconcile.TokenFloor}
	case *logv1.Command_UpdateDirectory:
		return d.updateDirectory(c.UpdateDirectory)
	case *logv1.Command_ImportTombstones:
		return d.importTombstones(c.ImportTombstones)
	case *logv1.Command_SyncTokens:
		return &locktable.SyncTokens{Guard: d.guard(c.SyncTokens.Fence), Tokens: c.SyncTokens.Tokens}
	default:
		d.err = datadir.UnsupportedVersionf("entry has an unknown command")
		return nil
	}
}

// str checks that s is valid UTF-8, like encoder.str.
func (d *Decoder) str(s string) string {
	if !utf8.ValidString(s) {
		d.err = datadir.Corruptionf("malformed entry: %w", errInvalidUTF8)
	}
	return s
}

func (d *Decoder) mode(mode uint32) locktable.Mode {
	if mode > uint32(locktable.X) {
		d.err = datadir.UnsupportedVersionf("entry has unknown lock mode %d", mode)
	}
	return locktable.Mode(mode)
}

func (d *Decoder) declaration(m *logv1.Declaration) *locktable.Declaration {
	if m == nil {
		return nil
	}
	return &locktable.Declaration{ID: d.str(m.Id), Claims: d.claims(m.Claims)}
}

func (d *Decoder) claims(claims []*logv1.Claim) []locktable.Claim {
	if len(claims) == 0 {
		return nil
	}
	start := len(d.claimBuf)
	for _, c := range claims {
		d.claimBuf = append(d.claimBuf, locktable.Claim{Name: d.str(c.Name), Mode: d.mode(c.Mode), Permits: c.Permits, Take: c.Take})
	}
	return slices.Clip(d.claimBuf[start:])
}

func decodeGrantRefs(refs []*logv1.GrantRef) (out []locktable.GrantRef) {
	for _, ref := range refs {
		out = append(out, locktable.GrantRef{Grant: locktable.GrantID(ref.GrantId), Session: locktable.SessionID(ref.SessionId)})
	}
	return out
}

func deadlockAction(releaseOwner bool) locktable.DeadlockAction {
	if releaseOwner {
		return locktable.ReleaseOwner
	}
	return locktable.AbortWait
}
