package logcodec

import (
	"fmt"
	"unicode/utf8"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// encoder converts lock table commands to log messages. It is the inverse of Decoder.
type encoder struct {
	sender sender
	err    error // set if any conversion failed
}

func (e *encoder) entry(entry Entry) (*logv1.Entry, error) {
	m := &logv1.Entry{
		SemanticsVersion: entry.Version,
		StampMs:          entry.Stamp,
		Proposal:         entry.Proposal,
		Commands:         make([]*logv1.Command, len(entry.Commands)),
	}
	commands := make([]logv1.Command, len(entry.Commands))
	for i, c := range entry.Commands {
		m.Commands[i] = &commands[i]
		e.command(&commands[i], forVersion(c, entry.Version))
	}
	return m, e.err
}

// forVersion returns the command to write for c in an entry of the given semantics version.
//
// A command that needs a higher version must stay out of the log (HF-10.7). During a rolling upgrade,
// new nodes would reject it, while old nodes would skip its unknown fields and apply it. If it needs that
// version only for its hints, it loses them (HF-32.1). Otherwise it is replaced by a command that every build
// rejects with InvalidVersion.
func forVersion(c lockcmd.Command, version uint32) lockcmd.Command {
	version = max(version, lockcmd.InitialVersion)
	if c == nil || c.MinVersion() <= version {
		return c
	}
	if plain := lockcmd.WithoutHints(c); plain.MinVersion() <= version {
		return plain
	}
	return &lockcmd.SetSemantics{Version: 0}
}

func (e *encoder) command(m *logv1.Command, command lockcmd.Command) {
	switch c := command.(type) {
	case *lockcmd.Bootstrap:
		m.Command = &logv1.Command_Bootstrap{Bootstrap: &logv1.Bootstrap{
			ClusterId:  e.str(c.ClusterID),
			SessionKey: c.SessionKey,
			TokenFloor: c.TokenFloor,
		}}
	case *lockcmd.OpenSession:
		m.Command = &logv1.Command_OpenSession{OpenSession: &logv1.OpenSession{
			Namespace: e.str(c.Namespace),
			TtlMs:     c.TTL,
			Metadata:  e.str(c.Metadata),
			Nonce:     e.str(c.Nonce),
		}}
	case *lockcmd.RenewSession:
		m.Command = &logv1.Command_RenewSession{RenewSession: &logv1.RenewSession{
			SessionId: uint64(c.Session),
			Acked:     c.Acked,
		}}
	case *lockcmd.CloseSession:
		m.Command = &logv1.Command_CloseSession{CloseSession: &logv1.CloseSession{
			SessionId: uint64(c.Session),
			Abandon:   c.Abandon,
		}}
	case *lockcmd.Acquire:
		m.Command = &logv1.Command_Acquire{Acquire: &logv1.Acquire{
			SessionId:    uint64(c.Session),
			RequestId:    c.Request,
			Acked:        c.Acked,
			Owner:        e.str(c.Owner),
			Claims:       e.claims(c.Claims),
			Declaration:  e.declaration(c.Declaration),
			WaitMs:       c.WaitLimit,
			Priority:     c.Priority,
			ReleaseOwner: c.OnDeadlock == lockcmd.ReleaseOwner,
			NotReentrant: c.NoReentry,
			Parents:      encodeGrantRefs(c.Parents),
			Enclosing:    encodeGrantRefs(c.Enclosing),
			Namespace:    e.str(c.Namespace),
			TtlMs:        c.TTL,
			Nonce:        e.str(c.Nonce),
			LeaseMs:      c.Lease,
			MaxHoldMs:    c.MaxHold,
			MinHoldMs:    c.MinHold,
			LockDelayMs:  c.LockDelay,
			Metadata:     e.str(c.Metadata),

			NotifyContention: c.NotifyContention,
			Cached:           c.Cached,
			Provisional:      c.Provisional,
		}}
	case *lockcmd.Release:
		m.Command = &logv1.Command_Release{Release: &logv1.Release{
			SessionId: uint64(c.Session),
			RequestId: c.Request,
			Acked:     c.Acked,
			GrantId:   int64(c.Grant),
			Namespace: e.str(c.Namespace),

			WaiveMinHold: c.WaiveMinHold,
		}}
	case *lockcmd.Convert:
		m.Command = &logv1.Command_Convert{Convert: &logv1.Convert{
			SessionId:    uint64(c.Session),
			RequestId:    c.Request,
			Acked:        c.Acked,
			GrantId:      int64(c.Grant),
			Name:         e.str(c.Name),
			Mode:         uint32(c.Mode),
			Provisional:  c.Provisional,
			WaitMs:       c.WaitLimit,
			Priority:     c.Priority,
			ReleaseOwner: c.OnDeadlock == lockcmd.ReleaseOwner,
			Parents:      encodeGrantRefs(c.Parents),
			Namespace:    e.str(c.Namespace),
		}}
	case *lockcmd.Renew:
		m.Command = &logv1.Command_Renew{Renew: &logv1.Renew{
			SessionId:    uint64(c.Session),
			RequestId:    c.Request,
			Acked:        c.Acked,
			GrantId:      int64(c.Grant),
			Namespace:    e.str(c.Namespace),
			LeaseMs:      c.Lease,
			MinHoldMs:    c.MinHold,
			ShortenAfter: c.ShortenAfter,
			SetMetadata:  c.SetMetadata,
			Metadata:     e.str(c.Metadata),
		}}
	case *lockcmd.Cancel:
		m.Command = &logv1.Command_Cancel{Cancel: &logv1.Cancel{
			SessionId: uint64(c.Session),
			Target:    c.Request,
			Acked:     c.Acked,
			Nonce:     e.str(c.Nonce),
			Namespace: e.str(c.Namespace),
		}}
	case *lockcmd.RevokeGrant:
		m.Command = &logv1.Command_RevokeGrant{RevokeGrant: &logv1.RevokeGrant{
			GrantId:   int64(c.Grant),
			Reason:    e.str(c.Reason),
			SessionId: uint64(c.Session),
			Namespace: e.str(c.Namespace),
		}}
	case *lockcmd.RevokeSession:
		m.Command = &logv1.Command_RevokeSession{RevokeSession: &logv1.RevokeSession{
			SessionId: uint64(c.Session),
			Reason:    e.str(c.Reason),
			Namespace: e.str(c.Namespace),
		}}
	case *lockcmd.RequestRelease:
		m.Command = &logv1.Command_RequestRelease{RequestRelease: &logv1.RequestRelease{
			GrantId: int64(c.Grant), SessionId: uint64(c.Session), Namespace: e.str(c.Namespace),
			Reason: e.str(c.Reason), RevokeAfterMs: c.RevokeAfter,
		}}
	case *lockcmd.ClearTombstone:
		m.Command = &logv1.Command_ClearTombstone{ClearTombstone: &logv1.ClearTombstone{
			GrantId: int64(c.Grant), Namespace: e.str(c.Namespace), Name: e.str(c.Name),
		}}
	case *lockcmd.Freeze:
		m.Command = &logv1.Command_Freeze{Freeze: &logv1.Freeze{Namespace: e.str(c.Namespace), Prefix: e.str(c.Prefix), Reason: e.str(c.Reason)}}
	case *lockcmd.Thaw:
		m.Command = &logv1.Command_Thaw{Thaw: &logv1.Thaw{Namespace: e.str(c.Namespace), Prefix: e.str(c.Prefix)}}
	case *lockcmd.SetLimits:
		m.Command = &logv1.Command_SetLimits{SetLimits: &logv1.SetLimits{
			WaitersPerName:       c.Limits.WaitersPerName,
			GrantsPerSession:     c.Limits.GrantsPerSession,
			SessionsPerPrincipal: c.Limits.SessionsPerPrincipal,
		}}
	case *lockcmd.SetSemantics:
		m.Command = &logv1.Command_SetSemantics{SetSemantics: &logv1.SetSemantics{Version: c.Version}}
	case *lockcmd.BeginTerm:
		m.Command = &logv1.Command_BeginTerm{BeginTerm: &logv1.BeginTerm{
			TokenFloor: c.TokenFloor, GracePeriodMs: c.GracePeriod, StartGrace: uint32(c.StartGrace),
		}}
	case *lockcmd.EndGrace:
		m.Command = &logv1.Command_EndGrace{EndGrace: &logv1.EndGrace{}}
	case *lockcmd.Recover:
		m.Command = &logv1.Command_Recover{Recover: &logv1.Recover{
			Epoch: c.Epoch, SessionKey: c.SessionKey, GraceMs: c.Grace, TokenOffset: c.TokenOffset,
		}}
	case *lockcmd.RecordAction:
		m.Command = &logv1.Command_RecordAction{RecordAction: &logv1.RecordAction{
			Action: e.str(c.Action), Target: e.str(c.Target), Result: e.str(c.Result), Reason: e.str(c.Reason),
		}}
	case *lockcmd.SetCapacity:
		m.Command = &logv1.Command_SetCapacity{SetCapacity: &logv1.SetCapacity{Bytes: c.Bytes, MinShare: c.MinShare}}
	case *lockcmd.SetMemoryFull:
		m.Command = &logv1.Command_SetMemoryFull{SetMemoryFull: &logv1.SetMemoryFull{Full: c.Full}}
	case *lockcmd.SetPolicy:
		m.Command = &logv1.Command_SetPolicy{SetPolicy: &logv1.SetPolicy{
			Policy:           e.policy(c.Policy),
			CheckRevision:    c.CheckRevision,
			ExpectedRevision: c.ExpectedRevision,
			Rollback:         c.Rollback,
		}}
	case *lockcmd.CreateToken:
		m.Command = &logv1.Command_CreateToken{CreateToken: &logv1.CreateToken{
			Id:          e.str(c.ID),
			Name:        e.str(c.Name),
			Hash:        c.Hash[:],
			CreatedAtMs: c.CreatedAt,
			ExpiresAtMs: c.ExpiresAt,
		}}
	case *lockcmd.RevokeToken:
		m.Command = &logv1.Command_RevokeToken{RevokeToken: &logv1.RevokeToken{Id: e.str(c.ID)}}
	case *lockcmd.EnableSharding:
		m.Command = &logv1.Command_EnableSharding{EnableSharding: &logv1.EnableSharding{Name: e.str(c.Name), IsDirectory: c.IsDirectory}}
	case *lockcmd.AttachDirectory:
		m.Command = &logv1.Command_AttachDirectory{AttachDirectory: &logv1.AttachDirectory{
			Fence: e.guard(c.Guard), DirectoryId: e.str(c.DirectoryID), DirectoryEpoch: c.DirectoryEpoch,
		}}
	case *lockcmd.SetPlacement:
		m.Command = &logv1.Command_SetPlacement{SetPlacement: e.setPlacement(c)}
	case *lockcmd.Reconcile:
		m.Command = &logv1.Command_Reconcile{Reconcile: &logv1.Reconcile{Fence: e.guard(c.Guard), TokenFloor: c.TokenFloor}}
	case *lockcmd.UpdateDirectory:
		m.Command = &logv1.Command_UpdateDirectory{UpdateDirectory: e.updateDirectory(c)}
	case *lockcmd.ImportTombstones:
		m.Command = &logv1.Command_ImportTombstones{ImportTombstones: e.importTombstones(c)}
	case *lockcmd.SyncTokens:
		m.Command = &logv1.Command_SyncTokens{SyncTokens: &logv1.SyncTokens{Fence: e.guard(c.Guard), Tokens: c.Tokens}}
	default:
		e.err = fmt.Errorf("unsupported command type %T", c)
		return
	}
	e.writeSender(m, command)
}

// str checks that s is valid UTF-8. Protobuf requires this, but vtprotobuf does not enforce it.
func (e *encoder) str(s string) string {
	if !utf8.ValidString(s) {
		e.err = errInvalidUTF8
	}
	return s
}

func (e *encoder) declaration(d *lockcmd.Declaration) *logv1.Declaration {
	if d == nil {
		return nil
	}
	return &logv1.Declaration{Id: e.str(d.ID), Claims: e.claims(d.Claims)}
}

func (e *encoder) claims(claims []lockcmd.Claim) []*logv1.Claim {
	out := make([]*logv1.Claim, len(claims))
	for i, c := range claims {
		out[i] = &logv1.Claim{Name: e.str(c.Name), Mode: uint32(c.Mode), Permits: c.Permits, Take: c.Take, Numbered: c.Numbered}
		if c.Slots != "" {
			out[i].Slots = []byte(c.Slots)
		}
	}
	return out
}

func encodeGrantRefs(refs []lockcmd.GrantRef) (out []*logv1.GrantRef) {
	for _, ref := range refs {
		out = append(out, &logv1.GrantRef{GrantId: int64(ref.Grant), SessionId: uint64(ref.Session)})
	}
	return out
}
