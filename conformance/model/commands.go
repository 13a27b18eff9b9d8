package model

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// heldGrant returns the grant of s with the given ID, or nil if it is missing or ending.
func (t *Table) heldGrant(s *Session, id int64) *Grant {
	return find(t.Grants, func(g *Grant) bool { return g.ID == id && g.Session == s && g.Ending == "" })
}

// pendingRequest returns the request of s with the given ID if its outcome has not been emitted
// yet, or else nil.
func (t *Table) pendingRequest(s *Session, request uint64) *Request {
	return find(slices.Concat(t.Queue, t.Decided), func(r *Request) bool {
		return r.Session == s && r.ID == request && request != 0
	})
}

func (s *Session) dedupEntry(request uint64) *DedupEntry {
	if i := slices.IndexFunc(s.Dedup, func(a DedupEntry) bool { return a.Request == request }); i >= 0 {
		return &s.Dedup[i]
	}
	return nil
}

// sessionFor returns the session that a command identifies by ID or nonce, or nil.
func (t *Table) sessionFor(c Command) *Session {
	return find(t.Sessions, func(s *Session) bool {
		if c.Session != 0 {
			return c.Kind != "RevokeGrant" && c.Kind != "RequestRelease" && s.matches(c)
		}
		if c.Kind == "OpenSession" || c.Kind == "Acquire" || c.Kind == "Cancel" {
			return s.Nonce != "" && s.Nonce == c.Nonce && s.Implicit == (c.Kind != "OpenSession") &&
				s.Principal == c.Principal && s.Namespace == c.Namespace
		}
		return false
	})
}

// matches reports whether s has the ID and namespace in c. Unset fields match anything (HF-5.3).
func (s *Session) matches(c Command) bool {
	return cmp.Or(c.Session, s.ID) == s.ID && cmp.Or(c.Namespace, s.Namespace) == s.Namespace
}

// sessionID derives the ID of the n-th session with a four-round Feistel permutation of 62 bits
// (HF-2.1).
func sessionID(key, n uint64) uint64 {
	if key == 0 {
		return n
	}
	const half = 1 << 31
	for round := range uint64(4) {
		sum := sha256.Sum256(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, key), round<<32+n%half))
		n = n%half*half + (n/half^binary.BigEndian.Uint64(sum[:]))%half
	}
	return half*half + n
}

func rejected(reason string) Result { return Result{Outcome: "REJECTED", Rejection: reason} }

func (s *Session) expiredResult() Result {
	return Result{Outcome: "REJECTED", Rejection: "SESSION_EXPIRED", Ended: s.Ended, Detail: s.Detail}
}

// applyCommand executes a command, grants any waiters that it unblocks, and builds the result.
func (t *Table) applyCommand(c Command) (result Result) {
	t.changed = false
	if t.isTooEarly(c) {
		return Result{At: t.at, Outcome: "REJECTED", Rejection: "INVALID_VERSION"}
	}
	if c.Sharding == nil && t.misdirected(c) {
		return Result{At: t.at, Outcome: "REJECTED", Rejection: "NOT_SERVED"}
	}
	s, result, r := t.dispatch(c)
	if t.changed {
		t.serve(s.Namespace)
	}
	t.drainBacklog()
	t.current = nil
	switch {
	case r != nil && r.Final.Outcome != "":
		result = r.Final
	case r != nil:
		i := slices.Index(t.Queue, r)
		result = Result{Outcome: "QUEUED", Arrival: r.Arrival, Position: 1}.withBlockers(t.blockers(r, i))
		for _, c := range r.Claims {
			result.Position = max(result.Position, t.Position(r, c.Name))
		}
	}
	result.Session = c.Session
	if s != nil {
		result.Session = s.ID
		if s.Ended == "" {
			result.SessionDeadline = s.Deadline
		}
	}
	result.At = t.at
	return result
}

// dispatch checks the command's session and executes the command. It returns the session and either
// a result or, for a request that is queued or has just left the queue, that request.
func (t *Table) dispatch(c Command) (*Session, Result, *Request) {
	if c.Sharding != nil {
		return nil, t.shard(c), nil
	}
	done, s := Result{Outcome: "DONE"}, t.sessionFor(c)
	byNonce := c.Session == 0 && (c.Kind == "Acquire" || c.Kind == "Cancel")
	if byNonce {
		c.Request, c.Acked = 1, 0
	}
	switch c.Kind {
	case "Bootstrap":
		if t.Cluster == "" {
			t.Cluster, t.SessionKey, t.Counter = c.Name, c.SessionKey, max(t.Counter, c.TokenFloor)
		}
		return nil, done, nil
	case "SetLimits":
		t.Limits = c.Limits
		return nil, done, nil
	case "RecordAction", "SetCapacity": // the model does not count bytes (HF-16.11)
		return nil, done, nil
	case "SetMemoryFull":
		t.MemoryFull = c.Full
		return nil, done, nil
	case "SetSemantics":
		if c.Number < t.Version || c.Number > 5 {
			return nil, rejected("INVALID_VERSION"), nil
		}
		t.Version = c.Number
		return nil, done, nil
	case "BeginTerm", "EndGrace":
		return nil, t.termCommand(c), nil
	case "Recover":
		return nil, t.recoverCluster(c), nil
	case "SetPolicy", "CreateToken", "RevokeToken":
		return nil, t.administer(c), nil
	case "RevokeSession":
		if !t.mayRevoke(c, s, nil) {
			return nil, denied(""), nil
		}
	case "Freeze", "Thaw", "ClearTombstone":
		return nil, t.control(c), nil
	case "RevokeGrant", "RequestRelease":
		g := find(t.Grants, func(g *Grant) bool { return g.ID == c.Grant && g.Session.matches(c) })
		if !t.mayRevoke(c, nil, g) {
			return nil, denied(""), nil
		}
		if g == nil {
			return nil, rejected("NOT_HOLDER"), nil
		}
		if c.Kind == "RequestRelease" && g.Ending == "" {
			return g.Session, t.requestRelease(g, c), nil
		}
		return g.Session, t.release(g, "REVOKED", c.Reason), nil
	case "OpenSession", "Acquire", "Cancel":
		if s == nil && c.Session == 0 {
			return t.openSession(c, byNonce)
		}
	}
	foreign := func(o *Session) bool { return o.ID == c.Session && o.ID != 0 && o.Principal != c.Principal }
	switch {
	case c.Kind != "RevokeSession" && slices.ContainsFunc(t.Sessions, foreign):
		return nil, rejected("PERMISSION_DENIED"), nil
	case s == nil:
		if c.Kind != "RevokeSession" {
			t.examineUnknown(c.Session)
		}
		return nil, rejected("SESSION_NOT_FOUND"), nil
	case s.ID == 0:
		return nil, Result{Outcome: "CANCELLED", First: s.Floor}, nil
	case (byNonce && c.Kind == "Acquire" || c.Kind == "OpenSession") && s.digest != digest(c):
		return s, rejected("REQUEST_ID_REUSED"), nil
	case s.Ended != "" && !byNonce:
		if a := s.dedupEntry(c.Request); s.Implicit && c.Kind == "Release" && a != nil && a.digest == digest(c) {
			return s, t.replay(a.Result), nil
		}
		return s, s.expiredResult(), nil
	}
	if s.Ended == "" && c.Kind != "RevokeSession" {
		s.Deadline = max(s.Deadline, t.T+s.TTL) // covers sessions opened in this batch
	}
	switch c.Kind {
	case "OpenSession":
		return s, Result{Outcome: "DONE", TTL: s.TTL}, nil
	case "RenewSession":
		s.acknowledge(c.Acked)
		return s, done, nil
	case "RevokeSession":
		return s, t.closeSession(s, "REVOKED", c.Reason), nil
	case "CloseSession":
		if c.Abandon {
			return s, t.closeSession(s, "ABANDONED", ""), nil
		}
		return s, t.closeSession(s, "CLOSED", ""), nil
	}
	return t.executeOnce(s, c)
}

// openSession opens a session. For a Cancel, it instead records that the nonce was cancelled before
// its acquire arrived (HF-4.9).
func (t *Table) openSession(c Command, implicit bool) (*Session, Result, *Request) {
	s := &Session{Namespace: c.Namespace, Principal: c.Principal, TTL: c.TTL, Since: t.T, Deadline: t.T + c.TTL + c.Wait,
		Nonce: c.Nonce, Metadata: c.Metadata, Implicit: implicit, digest: digest(c)}
	if name := t.deniedName(c, "lock", c.Namespace, slices.Concat(c.Claims, c.Declaration.Claims)); name != "" || !t.mayUseNamespace(c) {
		return nil, denied(name), nil
	}
	if c.Kind == "Cancel" {
		t.lastEndSeq++
		s.Ended, s.EndedAt, s.Floor, s.endSeq = "CLOSED", t.T, t.at.Entry, t.lastEndSeq
		t.Sessions = append(t.Sessions, s)
		return nil, Result{Outcome: "CANCELLED"}, nil
	}
	limit := t.quota(t.Limits.SessionsPerPrincipal)
	if used := without(t.Sessions, func(o *Session) bool { return o.Principal != c.Principal || o.Ended != "" }); len(used) >= int(limit) {
		return nil, Result{Outcome: "REJECTED", Rejection: "QUOTA_EXCEEDED", Limit: limit}, nil
	}
	needs := []string{"sessions"}
	if implicit {
		needs = append(needs, "grants")
	}
	if rejection, over := t.overQuota(s, needs...); over {
		return nil, rejection, nil
	}
	t.LastSession++
	s.ID = sessionID(t.SessionKey, t.LastSession)
	t.Sessions = sorted(append(t.Sessions, s), func(a, b *Session) int { return cmp.Compare(a.ID, b.ID) })
	if implicit {
		return t.executeOnce(s, c)
	}
	return s, Result{Outcome: "DONE", TTL: s.TTL}, nil
}

func (t *Table) closeSession(s *Session, reason, detail string) Result {
	s.Ended, s.Detail, t.changed = reason, detail, true
	t.emitSessionEnded(s)
	t.endSession(s, reason, detail)
	return Result{Outcome: "DONE"}
}

// release ends a grant immediately, without using the work budget.
func (t *Table) release(g *Grant, reason, detail string) Result {
	if g.Ending != "" {
		return Result{Outcome: "REJECTED", Rejection: "NOT_HOLDER", Ended: g.Ending, Detail: g.Detail}
	}
	t.changed = true
	t.scheduleEnd(g, reason, detail)
	t.removeGrant(g)
	return Result{Outcome: "DONE", Grant: g.info()}
}

// acknowledge evicts the deduplication entries up to and including id (HF-7.2).
func (s *Session) acknowledge(id uint64) {
	s.Dedup = without(s.Dedup, func(a DedupEntry) bool { return a.Request <= id })
	s.Floor = max(s.Floor, id)
}

// executeOnce executes a command unless its request ID marks it as a retry (HF-7.1, HF-7.2).
func (t *Table) executeOnce(s *Session, c Command) (*Session, Result, *Request) {
	s.acknowledge(c.Acked)
	cancel := c.Kind == "Cancel"
	canWait := func(kind string) bool { return kind == "Acquire" || kind == "Convert" || kind == "Cancel" }
	if r := t.pendingRequest(s, c.Request); r != nil {
		switch {
		case !cancel && digest(r.Command) != digest(c):
			return s, rejected("REQUEST_ID_REUSED"), nil
		case r.decided.Outcome != "":
			t.changed = true
			t.finish(r, r.decided)
		case cancel:
			t.changed = true
			t.finish(r, Result{Outcome: "CANCELLED"})
		}
		return s, Result{}, r
	}
	if a := s.dedupEntry(c.Request); a != nil && c.Request != 0 {
		if a.digest == digest(c) || canWait(a.kind) && canWait(c.Kind) && (cancel || a.kind == "Cancel") {
			return s, t.replay(a.Result), nil
		}
		return s, rejected("REQUEST_ID_REUSED"), nil
	}
	if c.Request != 0 && c.Request <= s.Floor {
		return s, Result{Outcome: "REJECTED", Rejection: "STALE_REQUEST", Floor: s.Floor}, nil
	}
	result, r := t.execute(s, c)
	if r == nil && !isProvisional(c, result) {
		t.storeResult(s, c.Request, c, result)
	}
	if g := t.heldGrant(s, c.Grant); g != nil && g.Depth == 0 {
		t.release(g, "RELEASED", "")
	}
	return s, result, r
}

// replay returns a stored result, updated with the current state of its grant.
func (t *Table) replay(r Result) Result {
	if g := find(t.Grants, func(g *Grant) bool { return g.ID == r.Grant.ID }); g != nil && g.Ending == "" {
		token := r.Grant.Token
		r.Grant = g.info()
		r.Grant.Token = token
	} else if g != nil {
		r.Ended, r.Detail = g.Ending, g.Detail
	} else if end, ok := t.endedGrants[r.Grant.ID]; ok {
		r.Ended, r.Detail = end.Ended, end.Detail
	}
	return r
}

// execute runs a command that is not a retry. It returns a request if the command was queued.
func (t *Table) execute(s *Session, c Command) (Result, *Request) {
	switch c.Kind {
	case "Cancel":
		return Result{Outcome: "CANCELLED"}, nil
	case "Acquire":
		return t.acquire(s, c)
	}
	g := find(t.Grants, func(g *Grant) bool { return g.ID == c.Grant && g.Session == s })
	switch {
	case g == nil:
		return rejected("NOT_HOLDER"), nil
	case g.Ending != "":
		return Result{Outcome: "REJECTED", Rejection: "NOT_HOLDER", Ended: g.Ending, Detail: g.Detail}, nil
	case c.Kind == "Convert":
		g.Marked = false
		return t.convert(g, c)
	case c.Kind == "Renew":
		g.Marked = false
		if name := t.deniedRenewal(g, c); name != "" {
			return denied(name), nil
		}
		if field := t.renewalViolation(g, c); field != "" {
			return violates(field), nil
		}
		t.renewWith(g, c)
	default:
		g.Depth--
		if g.Depth == 0 && c.WaiveMinHold {
			g.TakenUntil = 0
		}
	}
	return Result{Outcome: "DONE", Grant: g.info()}, nil
}

func (t *Table) acquire(s *Session, c Command) (Result, *Request) {
	r := &Request{Session: s, Owner: Owner{s.ID, c.Owner}, ID: c.Request, Arrival: t.at, Command: c,
		Claims: withImplied(c.Claims), PassedBy: map[Index]bool{},
		Parents: t.validGrants(s, c.Owner, c.Parents), Enclosing: t.validGrants(s, c.Owner, c.Enclosing)}
	if name := t.deniedName(c, "lock", s.Namespace, slices.Concat(c.Claims, c.Declaration.Claims)); name != "" {
		return denied(name), nil
	}
	if !t.requireParents(r) {
		return Result{Outcome: "REJECTED", Rejection: "PARENT_LOST", Cause: "parent"}, nil
	}
	if rejection, ok := t.sizeClaims(r); !ok {
		return rejection, nil
	}
	t.unmark(r.Owner)
	if g := t.coveringGrant(r.Owner, c.Claims); g != nil {
		if field := t.renewalViolation(g, Command{Lease: c.Lease}); field != "" && c.Lease > g.Lease && !c.NoReentry {
			return violates(field), nil
		}
		return t.grantOnArrival(r, "granted"), nil
	}
	used := len(without(t.Grants, func(g *Grant) bool { return g.Session != s })) +
		len(without(t.Queue, func(w *Request) bool { return w.Session != s || w.Converts != nil }))
	if limit := t.quota(t.Limits.GrantsPerSession); used >= int(limit) {
		return Result{Outcome: "REJECTED", Rejection: "QUOTA_EXCEEDED", Limit: limit}, nil
	}
	if rejection, over := t.overQuota(s, "grants"); over {
		return rejection, nil
	}
	if t.listsForeignCached(r) {
		return rejected("FOREIGN_CACHED_GRANT"), nil
	}
	if field := t.violation(s, c.Claims, c, true); field != "" {
		return violates(field), nil
	}
	r.defaults = t.strictestDefaults(r)
	t.inherit(r)
	r.PureConversion = !slices.ContainsFunc(c.Claims, func(c Claim) bool {
		m := t.effectiveMode(r.Owner, c.Name)
		return c.Take > 0 || m == None || covers(m, c.Mode)
	})
	return t.admit(r)
}

func (t *Table) convert(g *Grant, c Command) (Result, *Request) {
	r := &Request{Session: g.Session, Owner: g.Owner, ID: c.Request, Arrival: t.at, Command: c,
		PureConversion: true, Converts: g, PassedBy: map[Index]bool{}}
	t.nestConversion(r)
	old := modeOf(g.Explicit, g.convertedName(c))
	explicit, claims := g.claimsAfter(c)
	switch {
	case slices.ContainsFunc(t.Queue, func(w *Request) bool { return w.Converts == g }):
		return rejected("CONVERSION_WAITING"), nil
	case old == None:
		return rejected("NO_SUCH_CLAIM"), nil
	case len(explicit) == 0:
		return rejected("LAST_CLAIM"), nil
	case old == c.Mode:
		return Result{Outcome: "GRANTED", Grant: g.info()}, nil
	case c.Mode != None && claimOn(g.Explicit, g.convertedName(c)).Take > 0:
		return rejected("CONVERTS_PERMITS"), nil
	case covers(old, c.Mode):
		result := Result{Outcome: "GRANTED"}
		g.Explicit, g.Claims, t.changed = explicit, claims, true
		result.Grant = g.info()
		t.emitRequestEvent(r, "converted", result)
		return result, nil
	case !t.allows(c, "lock", g.Session.Namespace, g.convertedName(c)):
		return denied(g.convertedName(c)), nil
	case t.claimSettings(g.Session, r.named()[0]) != t.claimSettings(g.Session, claimOn(g.Explicit, g.convertedName(c))):
		return violates("mode"), nil
	case t.listsForeignCached(r):
		return rejected("FOREIGN_CACHED_GRANT"), nil
	}
	r.Claims = without(claims, func(n Claim) bool { return modeOf(g.Claims, n.Name) == n.Mode })
	for i, n := range r.Claims { // the grant already has its permits
		r.Claims[i] = Claim{Name: n.Name, Mode: n.Mode}
	}
	return t.admit(r)
}

// grantOnArrival grants a request that was never queued.
func (t *Table) grantOnArrival(r *Request, kind string) Result {
	result := t.grant(r)
	if result.Outcome == "GRANTED" {
		t.emitRequestEvent(r, kind, result)
	}
	return result
}

// admit grants, rejects or queues a new request (HF-4.3, HF-4.6).
func (t *Table) admit(r *Request) (Result, *Request) {
	if r.Command.Wait > 0 && t.waitsForEnclosing(r) != "" {
		return rejected("SELF_DEADLOCK"), nil
	}
	if reason := t.prevent(r); reason != "" {
		return rejected(reason), nil
	}
	r.Suspended = t.suspension(r, true)
	i := t.insertionIndex(t.Queue, r)
	blockers := t.blockers(r, i)
	if len(blockers) == 0 && r.Suspended == "" {
		t.changed = true
		t.countPasses(r, t.Queue[i:])
		kind := "granted"
		if r.Converts != nil {
			kind = "converted"
		}
		result := t.grantOnArrival(r, kind)
		t.enforcePassLimit()
		return result, nil
	}
	if r.Command.Wait == 0 {
		if _, taken := t.obstacles(r); taken && !r.deferred() {
			r.Suspended = ""
		}
		result := t.failure(r, "HELD")
		if result.Cause == "recall" {
			t.recall(r)
		}
		return result.withBlockers(t.blockers(r, t.insertionIndex(t.Queue, r))), nil
	}
	for _, c := range r.Claims {
		waiters := without(t.Queue, func(w *Request) bool {
			return w.Session.Namespace != r.Session.Namespace || modeOf(w.Claims, c.Name) == None
		})
		if limit := t.maxWaiters(r, c.Name); len(waiters) >= int(limit) {
			return Result{Outcome: "REJECTED", Rejection: "QUEUE_FULL", Name: c.Name, Limit: limit}, nil
		}
	}
	if t.hasTooManyDeclaredWaiters(r) {
		return rejected("DECLARATION_LIMIT"), nil
	}
	if rejection, over := t.overQuota(r.Session, "waiters"); over {
		return rejection, nil
	}
	t.changed = true
	r.Since, r.WaitDeadline = t.T, earliest(t.T+r.Command.Wait, r.inherited.due())
	t.emitRequestEvent(r, "queued", Result{})
	t.current = r
	t.move(r, i)
	t.enforcePassLimit()
	return Result{}, r
}

// quota returns a configured limit, or 0 while memory is full (HF-10.6).
func (t *Table) quota(limit uint32) uint32 {
	if t.MemoryFull {
		return 0
	}
	return limit
}
