package state

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// The canonical encoding of entities, used for both the state hash and snapshots. A record starts
// with its kind. The fixed fields written here must never change; add new fields as described in
// encoding/extension.go.

func (g *Globals) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordGlobals)
	e.Text(g.ClusterID)
	e.Uint(g.Index)
	e.Int(g.Time)
	e.Uint(uint64(g.Epoch))
	e.Uint(g.TokenCounter)
	e.Uint(g.SessionsOpened)
	e.Uint(uint64(g.Limits.WaitersPerName))
	e.Uint(uint64(g.Limits.GrantsPerSession))
	e.Uint(uint64(g.Limits.SessionsPerPrincipal))
	e.Uint(uint64(g.Version))
	e.Int(g.FrontSeq)
	e.Int(g.BackSeq)
	e.Uint(g.SessionKey)
	e.Extension(encoding.ExtMemoryFull, g.MemoryFull)
	if e.Extension(encoding.ExtGraceEnd, g.GraceEnd != 0) {
		e.Int(g.GraceEnd)
	}
	g.encodeSharding(&e)
	if e.Extension(encoding.ExtCapacity, g.Capacity != lockcmd.Capacity{}) {
		e.Uint(g.Capacity.Bytes)
		e.Uint(g.Capacity.MinShare)
	}
	if e.Extension(encoding.ExtGraceCause, g.GraceCause != lockcmd.NoGrace) {
		e.Uint(uint64(g.GraceCause))
	}
	g.Term.Encode(&e)
	return e.Encoder
}

func (s *Session) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordSession)
	e.Uint(uint64(s.ID))
	e.Text(s.Principal)
	e.Text(s.Namespace)
	e.Text(s.Metadata)
	e.Text(s.Nonce)
	e.Int(s.TTL)
	e.Int(s.Deadline)
	e.Int(s.OpenedAt)
	e.Bool(s.Implicit)
	e.Uint(s.Floor)
	e.Uint(uint64(s.Ended))
	e.Text(s.Detail)
	e.Int(s.EndedAt)
	e.Uint(s.EndedSeq)
	return e.Encoder
}

func (entry *DedupEntry) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordDedup)
	e.Uint(uint64(entry.Session.ID))
	e.Uint(entry.Request)
	e.Uint(entry.Seq)
	e.Uint(entry.Digest)
	e.Uint(uint64(entry.Kind))
	e.Uint(uint64(entry.Outcome))
	e.Uint(uint64(entry.Rejection))
	e.Int(int64(entry.GrantID))
	e.Int(int64(entry.Token()))
	e.Uint(entry.FirstIndex)
	e.Uint(uint64(entry.Ended))
	e.Text(entry.Detail())
	if quota := entry.Quota(); e.Extension(encoding.ExtQuota, quota != lockcmd.QuotaLimit{}) {
		e.Uint(uint64(quota.Scope))
		e.Uint(uint64(quota.Resource))
		e.Uint(quota.Max)
	}
	e.Cause(entry.Cause())
	return e.Encoder
}

func (g *Grant) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordGrant)
	e.Int(int64(g.ID))
	e.Int(int64(g.Token()))
	e.Uint(uint64(g.Session().ID))
	e.Text(g.Owner.Key)
	encodeNamedClaims(&e, g)
	e.Uint(uint64(g.Depth))
	e.Int(g.LeaseEnd)
	e.Int(g.GrantedAt)
	e.Uint(uint64(g.Ending))
	e.Uint(uint64(g.Ended))
	e.Text(g.Detail)
	e.GrantOptions(&g.GrantOptions)
	encodeNesting(&e, g.Nesting)
	encodeDeadline(&e, g.OperatorDeadline)
	if e.Extension(encoding.ExtReserved, g.Reserved != 0) {
		e.Int(g.Reserved)
	}
	if e.Extension(encoding.ExtRenewedIn, g.RenewedIn != 0) {
		e.Uint(g.RenewedIn)
	}
	if e.Extension(encoding.ExtCached, g.Cache != NeverCached) {
		e.Uint(uint64(g.Cache))
	}
	return e.Encoder
}

func (r *Request) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordRequest)
	e.Index(r.Arrival)
	e.Int(r.ArrivedAt)
	e.Uint(uint64(r.Session.ID))
	e.Uint(r.ID)
	e.Uint(r.Digest)
	e.Text(r.OwnerKey)
	e.Claims(r.Named)
	e.Int(int64(r.Converts))
	e.Int(r.Deadline)
	e.Int(int64(r.Priority))
	e.Bool(r.PureConversion)
	e.Uint(uint64(r.OnDeadlock))
	e.Bool(r.NoReentry)
	e.Index(r.Predecessor)
	e.Bool(r.Starved)
	e.Uint(uint64(len(r.Overtakers)))
	for _, i := range r.Overtakers {
		e.Index(i)
	}
	e.Uint(uint64(r.AbortOutcome))
	e.Uint(uint64(r.Ended))
	e.Text(r.Detail)
	e.GrantOptions(&r.GrantOptions)
	encodeNesting(&e, r.Nesting)
	if e.Extension(encoding.ExtSuspension, r.IsSuspended()) {
		e.Uint(uint64(r.Suspension))
	}
	e.Extension(encoding.ExtReviewNext, r.ReviewNext)
	if e.Extension(encoding.ExtGroups, len(r.Groups) > 0) {
		e.Strings(r.Groups)
	}
	encodeDeadline(&e, r.Inherited)
	e.Cause(r.Cause)
	e.GrantIDs(encoding.ExtRequired, r.Required)
	e.Numbers(encoding.ExtSlotLimits, r.SlotLimits)
	return e.Encoder
}

func (ts *Tombstone) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordTombstone)
	e.Int(int64(ts.Grant))
	e.Text(ts.Namespace)
	e.Claims(ts.Claims)
	e.Int(ts.Deadline)
	e.Bool(ts.Expired)
	if e.Extension(encoding.ExtPrincipal, ts.Principal != "") {
		e.Text(ts.Principal)
	}
	e.Extension(encoding.ExtMinHold, ts.MinHold)
	e.Extension(encoding.ExtMinHoldOnly, ts.MinHoldOnly)
	e.Extension(encoding.ExtImposed, ts.Imposed)
	return e.Encoder
}

func (n *Nonce) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordNonce)
	e.Bool(n.Acquire)
	e.Text(n.Principal)
	e.Text(n.Namespace)
	e.Text(n.Nonce)
	e.Uint(uint64(n.Session))
	e.Uint(n.Digest)
	e.Uint(n.CancelIndex)
	e.Int(n.ExpiresAt)
	return e.Encoder
}

func (item *BacklogItem) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordBacklog)
	e.Int(item.Seq)
	e.Uint(uint64(item.Kind))
	e.Uint(uint64(item.SessionID))
	e.Index(item.Arrival)
	e.Int(int64(item.Grant))
	e.Text(item.Namespace)
	e.Bool(item.Announced)
	e.Bool(item.Done)
	e.Int(item.Turn)
	e.Text(item.Name)
	e.Uint(uint64(item.Mode))
	return e.Encoder
}

func (r *DeadlockReport) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordReport)
	e.Uint(r.Seq)
	e.Text(r.Namespace)
	e.Index(r.At)
	e.Int(r.Time)
	e.Steps(r.Cycle)
	e.Index(r.Victim)
	return e.Encoder
}

func encodeNesting(e *encoding.Encoder, n Nesting) {
	e.GrantIDs(encoding.ExtParents, n.Entered)
	if !slices.Equal(n.Parents, n.Entered) {
		e.GrantIDs(encoding.ExtEnclosing, n.Parents)
	}
}

// encodeNamedClaims writes a grant's named claims in the same format as claims. An ended grant has none.
func encodeNamedClaims(e *encoding.Encoder, g *Grant) {
	if g.Holds == 0 {
		e.Uint(0)
		return
	}
	st, count := g.State(), 0
	for n := g.Holds; n != 0; {
		h := st.Holds.At(n)
		n = h.Next
		if h.Named != lockcmd.None {
			count++
		}
	}
	e.Uint(uint64(count))
	for n := g.Holds; n != 0; {
		h := st.Holds.At(n)
		n = h.Next
		if h.Named != lockcmd.None {
			e.Claim(st.LockOf(h).ClaimOf(g, h.Named))
		}
	}
}

func encodeDeadline(e *encoding.Encoder, d OperatorDeadline) {
	e.ReleaseNotice(d.Notice)
	if e.Extension(encoding.ExtHoldLimit, d.Limit != 0) {
		e.Int(d.Limit)
	}
}

func (s *TermState) Encode(e *encoding.Encoder) {
	if !e.Extension(encoding.ExtTerm, *s != TermState{}) {
		return
	}
	e.Int(s.GracePeriod)
	e.Uint(s.Guesses)
	for _, r := range s.Skipped {
		e.Uint(r.After)
		e.Uint(r.Last)
	}
}

func (g *Globals) encodeSharding(e *encoding.Encoder) {
	if s := g.Sharding; e.Extension(encoding.ExtSharding, s != lockcmd.Sharding{} || g.DirectoryRevision != 0 || g.APITokenVersion != 0) {
		e.Text(s.Name)
		e.Bool(s.IsDirectory)
		e.Text(s.DirectoryID)
		e.Uint(uint64(s.DirectoryEpoch))
		e.Bool(s.Reconciled)
		e.Uint(g.DirectoryRevision)
		e.Uint(g.APITokenVersion)
	}
}

// Encode writes the policy. A tag is unambiguous only at the end of the record, so a new field of a
// role, rule or quota must be an extension there that lists the values for all elements.
func (p *StoredPolicy) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordPolicy)
	e.Uint(p.Revision)
	e.Document(p.Document)
	if e.Extension(encoding.ExtPreviousPolicy, !p.Previous.Equal(policy.Document{})) {
		e.Document(p.Previous)
	}
	e.Extension(encoding.ExtRolledBack, p.RolledBack)
	return e.Encoder
}

func (f *FrozenPrefix) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordFreeze)
	e.Text(f.Namespace)
	e.Text(f.Prefix)
	e.Text(f.Reason)
	e.Text(f.Principal)
	e.Int(f.Since)
	return e.Encoder
}

func (p *StoredPlacement) Encode(to []byte) []byte {
	e := encoding.Encoder{Encoder: to}
	e.Kind(encoding.RecordPlacement)
	e.Text(p.Namespace)
	e.Uint(p.Generation)
	e.Uint(uint64(p.State))
	e.Text(p.Home)
	e.Uint(p.ArrivedAt)
	e.Uint(p.ImportGeneration)
	e.Uint(uint64(p.ImportedPages))
	return e.Encoder
}
