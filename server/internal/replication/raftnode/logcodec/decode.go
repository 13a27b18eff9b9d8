package logcodec

import (
	"slices"
	"unicode/utf8"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Decoder converts frames to lock table commands. It reuses the memory of the most frequent commands
// from one entry to the next. The zero value is ready to use, by one goroutine at a time.
type Decoder struct {
	commandBuf []lockcmd.Command
	acquireBuf []lockcmd.Acquire
	releaseBuf []lockcmd.Release
	claimBuf   []lockcmd.Claim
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

func (d *Decoder) command(command *logv1.Command) lockcmd.Command {
	principal, groups := d.readSender(command)
	caller := func(session, request, acked uint64) lockcmd.Caller {
		return lockcmd.Caller{Principal: principal, Groups: groups, Session: lockcmd.SessionID(session), Request: request, Acked: acked}
	}
	switch c := command.Command.(type) {
	case *logv1.Command_Bootstrap:
		m := c.Bootstrap
		return &lockcmd.Bootstrap{
			ClusterID:  d.str(m.ClusterId),
			SessionKey: m.SessionKey,
			TokenFloor: m.TokenFloor,
		}
	case *logv1.Command_OpenSession:
		m := c.OpenSession
		return &lockcmd.OpenSession{
			Principal: principal,
			Groups:    groups,
			Namespace: d.str(m.Namespace),
			TTL:       m.TtlMs,
			Metadata:  d.str(m.Metadata),
			Nonce:     d.str(m.Nonce),
		}
	case *logv1.Command_RenewSession:
		m := c.RenewSession
		return &lockcmd.RenewSession{
			Principal: principal,
			Groups:    groups,
			Session:   lockcmd.SessionID(m.SessionId),
			Acked:     m.Acked,
		}
	case *logv1.Command_CloseSession:
		m := c.CloseSession
		return &lockcmd.CloseSession{
			Principal: principal,
			Groups:    groups,
			Session:   lockcmd.SessionID(m.SessionId),
			Abandon:   m.Abandon,
		}
	case *logv1.Command_Acquire:
		m := c.Acquire
		return appendTo(&d.acquireBuf, lockcmd.Acquire{
			Caller:     caller(m.SessionId, m.RequestId, m.Acked),
			Owner:      d.str(m.Owner),
			Claims:     d.claims(m.Claims),
			WaitLimit:  m.WaitMs,
			Priority:   m.Priority,
			OnDeadlock: deadlockAction(m.ReleaseOwner),
			NoReentry:  m.NotReentrant,
			Hints:      lockcmd.Hints{Cached: m.Cached, Provisional: m.Provisional},
			Parents:    decodeGrantRefs(m.Parents),
			Enclosing:  decodeGrantRefs(m.Enclosing),
			Namespace:  d.str(m.Namespace),
			TTL:        m.TtlMs,
			Nonce:      d.str(m.Nonce),
			GrantOptions: lockcmd.GrantOptions{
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
		return appendTo(&d.releaseBuf, lockcmd.Release{
			Caller:    caller(m.SessionId, m.RequestId, m.Acked),
			Grant:     lockcmd.GrantID(m.GrantId),
			Namespace: d.str(m.Namespace),

			WaiveMinHold: m.WaiveMinHold,
		})
	case *logv1.Command_Convert:
		m := c.Convert
		return &lockcmd.Convert{
			Caller:     caller(m.SessionId, m.RequestId, m.Acked),
			Grant:      lockcmd.GrantID(m.GrantId),
			Name:       d.str(m.Name),
			Mode:       d.mode(m.Mode),
			WaitLimit:  m.WaitMs,
			Priority:   m.Priority,
			OnDeadlock: deadlockAction(m.ReleaseOwner),
			Parents:    decodeGrantRefs(m.Parents),
			Namespace:  d.str(m.Namespace),

			Provisional: m.Provisional,
		}
	case *logv1.Command_Renew:
		m := c.Renew
		return &lockcmd.Renew{
			Caller:       caller(m.SessionId, m.RequestId, m.Acked),
			Grant:        lockcmd.GrantID(m.GrantId),
			Namespace:    d.str(m.Namespace),
			Lease:        m.LeaseMs,
			MinHold:      m.MinHoldMs,
			ShortenAfter: m.ShortenAfter,
			SetMetadata:  m.SetMetadata,
			Metadata:     d.str(m.Metadata),
		}
	case *logv1.Command_Cancel:
		m := c.Cancel
		return &lockcmd.Cancel{
			Caller:    caller(m.SessionId, m.Target, m.Acked),
			Nonce:     d.str(m.Nonce),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RevokeGrant:
		m := c.RevokeGrant
		return &lockcmd.RevokeGrant{
			Principal: principal,
			Groups:    groups,
			Grant:     lockcmd.GrantID(m.GrantId),
			Reason:    d.str(m.Reason),
			Session:   lockcmd.SessionID(m.SessionId),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RevokeSession:
		m := c.RevokeSession
		return &lockcmd.RevokeSession{
			Principal: principal,
			Groups:    groups,
			Session:   lockcmd.SessionID(m.SessionId),
			Reason:    d.str(m.Reason),
			Namespace: d.str(m.Namespace),
		}
	case *logv1.Command_RequestRelease:
		m := c.RequestRelease
		return &lockcmd.RequestRelease{
			Principal: principal, Groups: groups, Grant: lockcmd.GrantID(m.GrantId), Session: lockcmd.SessionID(m.SessionId),
			Namespace: d.str(m.Namespace), Reason: d.str(m.Reason), RevokeAfter: m.RevokeAfterMs,
		}
	case *logv1.Command_ClearTombstone:
		m := c.ClearTombstone
		return &lockcmd.ClearTombstone{
			Principal: principal, Groups: groups, Grant: lockcmd.GrantID(m.GrantId), Namespace: d.str(m.Namespace), Name: d.str(m.Name),
		}
	case *logv1.Command_Freeze:
		m := c.Freeze
		return &lockcmd.Freeze{
			Principal: principal, Groups: groups, Namespace: d.str(m.Namespace), Prefix: d.str(m.Prefix), Reason: d.str(m.Reason),
		}
	case *logv1.Command_Thaw:
		return &lockcmd.Thaw{Principal: principal, Groups: groups, Namespace: d.str(c.Thaw.Namespace), Prefix: d.str(c.Thaw.Prefix)}
	case *logv1.Command_SetLimits:
		m := c.SetLimits
		return &lockcmd.SetLimits{
			Limits: lockcmd.Limits{
				WaitersPerName:       m.WaitersPerName,
				GrantsPerSession:     m.GrantsPerSession,
				SessionsPerPrincipal: m.SessionsPerPrincipal,
			},
		}
	case *logv1.Command_SetSemantics:
		// Applying this would reject a command that newer nodes accept, and the replicas would diverge.
		if version := c.SetSemantics.Version; version > lockcmd.MaxSemanticsVersion {
			d.err = datadir.UnsupportedVersionf("entry activates semantics version %d, but this version supports up to %d",
				version, lockcmd.MaxSemanticsVersion)
		}
		return &lockcmd.SetSemantics{Version: c.SetSemantics.Version}
	case *logv1.Command_BeginTerm:
		m := c.BeginTerm
		if m.StartGrace > uint32(lockcmd.GraceAfterRevert) {
			d.err = datadir.UnsupportedVersionf("entry has the unknown grace cause %d", m.StartGrace)
		}
		return &lockcmd.BeginTerm{TokenFloor: m.TokenFloor, GracePeriod: m.GracePeriodMs, StartGrace: lockcmd.GraceCause(m.StartGrace)}
	case *logv1.Command_EndGrace:
		return &lockcmd.EndGrace{Principal: principal, Groups: groups}
	case *logv1.Command_Recover:
		return &lockcmd.Recover{
			Epoch: c.Recover.Epoch, SessionKey: c.Recover.SessionKey, Grace: c.Recover.GraceMs, TokenOffset: c.Recover.TokenOffset,
		}
	case *logv1.Command_RecordAction:
		m := c.RecordAction
		return &lockcmd.RecordAction{
			Principal: principal, Groups: groups,
			Action: d.str(m.Action), Target: d.str(m.Target), Result: d.str(m.Result), Reason: d.str(m.Reason),
		}
	case *logv1.Command_SetCapacity:
		return &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: c.SetCapacity.Bytes, MinShare: c.SetCapacity.MinShare}}
	case *logv1.Command_SetMemoryFull:
		return &lockcmd.SetMemoryFull{Full: c.SetMemoryFull.Full}
	case *logv1.Command_SetPolicy:
		m := c.SetPolicy
		return &lockcmd.SetPolicy{
			Principal:        principal,
			Groups:           groups,
			Policy:           d.policy(m.Policy),
			CheckRevision:    m.CheckRevision,
			ExpectedRevision: m.ExpectedRevision,
			Rollback:         m.Rollback,
		}
	case *logv1.Command_CreateToken:
		m := c.CreateToken
		return &lockcmd.CreateToken{
			Principal: principal,
			Groups:    groups,
			ID:        d.str(m.Id),
			Name:      d.str(m.Name),
			Hash:      d.tokenHash(m.Hash),
			CreatedAt: m.CreatedAtMs,
			ExpiresAt: m.ExpiresAtMs,
		}
	case *logv1.Command_RevokeToken:
		return &lockcmd.RevokeToken{Principal: principal, Groups: groups, ID: d.str(c.RevokeToken.Id)}
	case *logv1.Command_EnableSharding:
		return &lockcmd.EnableSharding{Name: d.str(c.EnableSharding.Name), IsDirectory: c.EnableSharding.IsDirectory}
	case *logv1.Command_AttachDirectory:
		m := c.AttachDirectory
		return &lockcmd.AttachDirectory{Guard: d.guard(m.Fence), DirectoryID: d.str(m.DirectoryId), DirectoryEpoch: m.DirectoryEpoch}
	case *logv1.Command_SetPlacement:
		return d.setPlacement(c.SetPlacement)
	case *logv1.Command_Reconcile:
		return &lockcmd.Reconcile{Guard: d.guard(c.Reconcile.Fence), TokenFloor: c.Reconcile.TokenFloor}
	case *logv1.Command_UpdateDirectory:
		return d.updateDirectory(c.UpdateDirectory)
	case *logv1.Command_ImportTombstones:
		return d.importTombstones(c.ImportTombstones)
	case *logv1.Command_SyncTokens:
		return &lockcmd.SyncTokens{Guard: d.guard(c.SyncTokens.Fence), Tokens: c.SyncTokens.Tokens}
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

func (d *Decoder) mode(mode uint32) lockcmd.Mode {
	if mode > uint32(lockcmd.X) {
		d.err = datadir.UnsupportedVersionf("entry has unknown lock mode %d", mode)
	}
	return lockcmd.Mode(mode)
}

func (d *Decoder) declaration(m *logv1.Declaration) *lockcmd.Declaration {
	if m == nil {
		return nil
	}
	return &lockcmd.Declaration{ID: d.str(m.Id), Claims: d.claims(m.Claims)}
}

func (d *Decoder) claims(claims []*logv1.Claim) []lockcmd.Claim {
	if len(claims) == 0 {
		return nil
	}
	start := len(d.claimBuf)
	for _, c := range claims {
		d.claimBuf = append(d.claimBuf, lockcmd.Claim{
			Name: d.str(c.Name), Mode: d.mode(c.Mode), Permits: c.Permits, Take: c.Take, Numbered: c.Numbered, Slots: lockcmd.Slots(c.Slots),
		})
	}
	return slices.Clip(d.claimBuf[start:])
}

func decodeGrantRefs(refs []*logv1.GrantRef) (out []lockcmd.GrantRef) {
	for _, ref := range refs {
		out = append(out, lockcmd.GrantRef{Grant: lockcmd.GrantID(ref.GrantId), Session: lockcmd.SessionID(ref.SessionId)})
	}
	return out
}

func deadlockAction(releaseOwner bool) lockcmd.DeadlockAction {
	if releaseOwner {
		return lockcmd.ReleaseOwner
	}
	return lockcmd.AbortWait
}
