package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func (g *Globals) Decode(d *encoding.Decoder) {
	g.ClusterID = d.Text()
	g.Index = d.Uint()
	g.Time = d.Int()
	g.Epoch = uint32(d.Uint())
	g.TokenCounter = d.Uint()
	g.SessionsOpened = d.Uint()
	g.Limits = lockcmd.Limits{WaitersPerName: uint32(d.Uint()), GrantsPerSession: uint32(d.Uint()), SessionsPerPrincipal: uint32(d.Uint())}
	g.Version = uint32(d.Uint())
	g.FrontSeq = d.Int()
	g.BackSeq = d.Int()
	g.SessionKey = d.Uint()
	g.MemoryFull = d.Extension(encoding.ExtMemoryFull)
	if d.Extension(encoding.ExtGraceEnd) {
		g.GraceEnd = d.Int()
	}
	g.DecodeSharding(d)
	if d.Extension(encoding.ExtCapacity) {
		g.Capacity = lockcmd.Capacity{Bytes: d.Uint(), MinShare: d.Uint()}
	}
	if d.Extension(encoding.ExtGraceCause) {
		g.GraceCause = lockcmd.GraceCause(d.Uint())
	}
	g.Term.decode(d)
}

func (s *Session) Decode(d *encoding.Decoder) {
	s.ID = lockcmd.SessionID(d.Uint())
	s.Principal = d.Text()
	s.Namespace = d.Text()
	s.Metadata = d.Text()
	s.Nonce = d.Text()
	s.TTL = d.Int()
	s.Deadline = d.Int()
	s.OpenedAt = d.Int()
	s.Implicit = d.Bool()
	s.Floor = d.Uint()
	s.Ended = lockcmd.EndReason(d.Uint())
	s.Detail = d.Text()
	s.EndedAt = d.Int()
	s.EndedSeq = d.Uint()
}

// Decode returns the session ID, which the loader resolves after it has read all records.
func (entry *DedupEntry) Decode(d *encoding.Decoder) lockcmd.SessionID {
	sessionID := lockcmd.SessionID(d.Uint())
	entry.Request = d.Uint()
	entry.Seq = d.Uint()
	entry.Digest = d.Uint()
	entry.Kind = DedupKind(d.Uint())
	entry.Outcome = lockcmd.Outcome(d.Uint())
	entry.Rejection = lockcmd.Rejection(d.Uint())
	entry.GrantID = lockcmd.GrantID(d.Int())
	token := lockcmd.Token(d.Int())
	entry.FirstIndex = d.Uint()
	entry.Ended = lockcmd.EndReason(d.Uint())
	entry.SetDetails(token, d.Text(), d.QuotaLimit(), d.Cause())
	return sessionID
}

// LoadedGrant is a decoded grant that is not linked yet. OwnerKey and named borrow from the record.
type LoadedGrant struct {
	*Grant
	Extras   GrantExtras
	Holder   *Session
	OwnerKey string
	Named    []lockcmd.Claim
}

func (g *LoadedGrant) Decode(d *encoding.Decoder) lockcmd.SessionID {
	g.ID = lockcmd.GrantID(d.Int())
	extras := &g.Extras
	*extras = GrantExtras{}
	if token := lockcmd.Token(d.Int()); token != lockcmd.Token(g.ID) {
		d.FailIf(token == 0)
		extras.NewToken = token
	}
	sessionID := lockcmd.SessionID(d.Uint())
	g.OwnerKey = d.BorrowText()
	g.Named = g.Named[:0]
	for range d.Size() {
		g.Named = append(g.Named, d.Claim(d.BorrowText()))
	}
	g.Depth = uint32(d.Uint())
	extras.LeaseEnd = d.Int()
	g.GrantedAt = d.Int()
	g.Ending = lockcmd.EndReason(d.Uint())
	g.Ended = lockcmd.EndReason(d.Uint())
	extras.Detail = d.Text()
	extras.GrantOptions = d.GrantOptions()
	extras.Nesting = decodeNesting(d)
	extras.OperatorDeadline = decodeDeadline(d)
	if d.Extension(encoding.ExtReserved) {
		extras.Reserved = d.Int()
	}
	if d.Extension(encoding.ExtRenewedIn) {
		extras.RenewedIn = d.Uint()
	}
	if d.Extension(encoding.ExtCached) {
		n := d.Uint()
		d.FailIf(n != uint64(Marked) && n != uint64(Confirmed))
		extras.Cache = CacheState(n)
	}
	return sessionID
}

func (r *Request) Decode(d *encoding.Decoder) lockcmd.SessionID {
	r.Arrival = d.Index()
	r.ArrivedAt = d.Int()
	sessionID := lockcmd.SessionID(d.Uint())
	r.ID = d.Uint()
	r.Digest = d.Uint()
	r.OwnerKey = d.Text()
	r.Named = d.Claims()
	r.Converts = lockcmd.GrantID(d.Int())
	r.Deadline = d.Int()
	r.Priority = int32(d.Int())
	r.PureConversion = d.Bool()
	r.OnDeadlock = lockcmd.DeadlockAction(d.Uint())
	r.NoReentry = d.Bool()
	r.Predecessor = d.Index()
	r.Starved = d.Bool()
	if n := d.Size(); n > 0 {
		r.Overtakers = make([]lockcmd.Index, n)
		for i := range r.Overtakers {
			r.Overtakers[i] = d.Index()
		}
	}
	r.AbortOutcome = lockcmd.Outcome(d.Uint())
	r.Ended = lockcmd.EndReason(d.Uint())
	r.Detail = d.Text()
	r.GrantOptions = d.GrantOptions()
	r.Nesting = decodeNesting(d)
	if d.V0 {
		r.Suspension = SuspensionOfV0(d.Extension(ExtFrozenV0), d.Extension(ExtDeferredV0))
	} else if d.Extension(encoding.ExtSuspension) {
		r.Suspension = Suspension(d.Uint())
		d.FailIf(r.Suspension > ByDeclaration)
	}
	r.ReviewNext = d.Extension(encoding.ExtReviewNext)
	if d.Extension(encoding.ExtGroups) {
		r.Groups = d.Strings()
	}
	r.Inherited = decodeDeadline(d)
	r.Cause = d.Cause()
	r.Required = d.GrantIDs(encoding.ExtRequired)
	r.SlotLimits = d.Numbers(encoding.ExtSlotLimits)
	d.FailIf(r.SlotLimits != nil && len(r.SlotLimits) != len(r.Named))
	return sessionID
}

func (ts *Tombstone) Decode(d *encoding.Decoder) {
	ts.Grant = lockcmd.GrantID(d.Int())
	ts.Namespace = d.Text()
	ts.Claims = d.Claims()
	ts.Deadline = d.Int()
	ts.Expired = d.Bool()
	if d.Extension(encoding.ExtPrincipal) {
		ts.Principal = d.Text()
	}
	ts.MinHold = d.Extension(encoding.ExtMinHold)
	ts.MinHoldOnly = d.Extension(encoding.ExtMinHoldOnly)
	ts.Imposed = d.Extension(encoding.ExtImposed)
}

func (n *Nonce) Decode(d *encoding.Decoder) {
	n.Acquire = d.Bool()
	n.Principal = d.Text()
	n.Namespace = d.Text()
	n.Nonce = d.Text()
	n.Session = lockcmd.SessionID(d.Uint())
	n.Digest = d.Uint()
	n.CancelIndex = d.Uint()
	n.ExpiresAt = d.Int()
}

func (item *BacklogItem) Decode(d *encoding.Decoder) {
	item.Seq = d.Int()
	item.Kind = BacklogKind(d.Uint())
	d.FailIf(item.Kind < ItemEndSession || item.Kind > ItemDropTombstones)
	item.SessionID = lockcmd.SessionID(d.Uint())
	item.Arrival = d.Index()
	item.Grant = lockcmd.GrantID(d.Int())
	item.Namespace = d.Text()
	item.Announced = d.Bool()
	item.Done = d.Bool()
	if d.V0 {
		item.Turn = item.Seq
		return
	}
	item.Turn = d.Int()
	item.Name = d.Text()
	item.Mode = d.Mode()
}

func (r *DeadlockReport) Decode(d *encoding.Decoder) {
	r.Seq = d.Uint()
	r.Namespace = d.Text()
	r.At = d.Index()
	r.Time = d.Int()
	r.Cycle = d.Steps()
	r.Victim = d.Index()
}

func decodeNesting(d *encoding.Decoder) Nesting {
	entered := d.GrantIDs(encoding.ExtParents)
	return Nesting{Parents: Union(entered, d.GrantIDs(encoding.ExtEnclosing)), Entered: entered}
}

func decodeDeadline(d *encoding.Decoder) (o OperatorDeadline) {
	o.Notice = d.ReleaseNotice()
	if d.Extension(encoding.ExtHoldLimit) {
		o.Limit = d.Int()
	}
	return o
}

func (s *TermState) decode(d *encoding.Decoder) {
	if !d.Extension(encoding.ExtTerm) {
		return
	}
	s.GracePeriod, s.Guesses = d.Int(), d.Uint()
	for i := range s.Skipped {
		s.Skipped[i] = SkippedRange{d.Uint(), d.Uint()}
	}
}

func (g *Globals) DecodeSharding(d *encoding.Decoder) {
	if d.Extension(encoding.ExtSharding) {
		g.Sharding = lockcmd.Sharding{Name: d.Text(), IsDirectory: d.Bool(), DirectoryID: d.Text(), DirectoryEpoch: uint32(d.Uint()), Reconciled: d.Bool()}
		g.DirectoryRevision, g.APITokenVersion = d.Uint(), d.Uint()
	}
}

func (p *StoredPolicy) Decode(d *encoding.Decoder) {
	p.Revision, p.Document = d.Uint(), d.Document()
	if d.Extension(encoding.ExtPreviousPolicy) {
		p.Previous = d.Document()
	}
	p.RolledBack = d.Extension(encoding.ExtRolledBack)
}

func DecodeFreeze(d *encoding.Decoder) *FrozenPrefix {
	return &FrozenPrefix{Namespace: d.Text(), FreezeView: lockcmd.FreezeView{Prefix: d.Text(), Reason: d.Text(), Principal: d.Text(), Since: d.Int()}}
}

func DecodePlacement(d *encoding.Decoder) *StoredPlacement {
	p := &StoredPlacement{Placement: lockcmd.Placement{Namespace: d.Text(), Generation: d.Uint(), State: lockcmd.PlacementState(d.Uint()), Home: d.Text()}, ArrivedAt: d.Uint()}
	if d.V0 {
		p.State = SwapStateV0(p.State)
	} else {
		p.ImportGeneration, p.ImportedPages = d.Uint(), uint32(d.Uint())
	}
	d.FailIf(p.State > lockcmd.Away)
	return p
}
