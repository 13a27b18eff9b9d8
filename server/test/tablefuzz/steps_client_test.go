package tablefuzz

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

const (
	alice = "token:alice"
	bob   = "oidc:corp:bob"
	group = "group:corp:jobs"
)

var (
	names      = []string{"team", "team/x", "db", "team/y", "job", "team/x/z", "db/x"}
	prefixes   = append([]string{""}, names...)
	namespaces = []string{lockcmd.DefaultNamespace, "other"}
	principals = []string{alice, bob, policy.AdminPrincipal, "token:stranger", ""}
	modes      = []v1.Mode{
		v1.Mode_MODE_EXCLUSIVE, v1.Mode_MODE_SHARED, v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE,
		v1.Mode_MODE_INTENTION_EXCLUSIVE, v1.Mode_MODE_INTENTION_SHARED, v1.Mode_MODE_UNSPECIFIED,
	}
	// durations are used for every deadline and for the steps of the clock, so that deadlines coincide.
	durations = []time.Duration{time.Second, 100 * time.Millisecond, 2 * time.Second, time.Minute}
)

// By default, nothing expires unless the script asks for it.
const (
	longTTL  = time.Hour
	longWait = 24 * time.Hour
)

func duration(s step, letter byte) *durationpb.Duration {
	if v, ok := s.option(letter); ok {
		return durationpb.New(pick(v.at(0), durations...))
	}
	return nil
}

func ttl(s step) *durationpb.Duration {
	return durationpb.New(choose(s, optTTL, longTTL, time.Second, 2*time.Second, time.Minute))
}

func wait(s step) *durationpb.Duration {
	return durationpb.New(choose(s, optWait, longWait, 0, time.Second, 100*time.Millisecond, time.Minute))
}

func isProvisional(s step) bool {
	v, _ := s.option(optWait)
	return v.at(1)%2 == 1
}

func text(s step) string     { return choose(s, optText, "", "note", "another \"note\" ✓") }
func nonce(s step) string    { return choose(s, optNonce, "", "n0", "n1") }
func priority(s step) int32  { return choose[int32](s, optPriority, 0, 1, -1, 100, -100) }
func expected(s step) string { return choose(s, optNamespace, "", namespaces...) }

func namespace(s step) string {
	return choose(s, optNamespace, namespaces[0], namespaces[1], namespaces[0])
}

func onDeadlock(s step) v1.DeadlockAction {
	return choose(s, optOnDeadlock, 0, v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER, v1.DeadlockAction_DEADLOCK_ACTION_ABORT_WAIT)
}

// identity returns the sender of a step, which is usual unless an option says otherwise.
func identity(s step, usual string) *peerv1.Identity {
	return &peerv1.Identity{
		Principal: choose(s, optPrincipal, usual, principals...),
		Groups:    choose(s, optGroups, nil, []string{group}, []string{policy.AdminGroup, group}),
	}
}

// sessionSlots is the number of sessions that steps refer to directly. Each is opened on first use.
const sessionSlots = 6

// openSession takes a slot. Slots 3 and 4 belong to bob, and slot 5 is in the second namespace.
func (w *world) openSession(s step) {
	slot := s.at(0) % sessionSlots
	request := &v1.OpenSessionRequest{
		Namespace: choose(s, optNamespace, namespaces[slot/5], namespaces...), Ttl: ttl(s), Metadata: text(s), Nonce: nonce(s),
	}
	w.call(&peerv1.Call{Identity: identity(s, principals[slot%5/3]), Call: &peerv1.Call_OpenSession{OpenSession: request}})
	results := w.commit()
	if opened := w.session(results[len(results)-1].Session); opened.id != 0 {
		w.slots[slot] = opened
	}
}

// slotSession returns the session in the slot that the step's first value selects.
func (w *world) slotSession(s step) *session {
	slot := s.at(0) % sessionSlots
	if current := w.slots[slot]; !s.has(optSession) && (current == nil || current.ended) {
		w.openSession(step{item: item{values: values{slot}}})
	}
	return w.sessionOr(s, w.slots[slot])
}

func (w *world) sessionOr(s step, usual *session) *session {
	if v, ok := s.option(optSession); ok {
		usual = newest(v.at(0), w.sessions)
	}
	return cmp.Or(usual, w.session(0))
}

// newest counts from the end of a list, so that inserting an earlier step rarely changes the meaning of a later
// one. It returns nil if the list is empty.
func newest[T any](value int, from []*T) *T {
	if len(from) == 0 {
		return nil
	}
	return from[len(from)-1-value%len(from)]
}

// pickGrant selects a live grant. The highest values select a grant that has ended, and the grant that the
// current entry will make next.
func (w *world) pickGrant(value int) *grant {
	g := newest(value, w.grants)
	switch value {
	case 14:
		g = newest(0, w.endedGrants)
	case 15:
		g = nil
	}
	return cmp.Or(g, &grant{id: lockcmd.GrantID(w.table.TokenCounter() + 1), session: cmp.Or(w.lastSender, w.session(0))})
}

// requestID usually returns the session's next request ID.
func requestID(s step, from *session) uint64 {
	from.lastRequest++
	n := from.lastRequest
	return choose(s, optRequestID, n, 0, n-1, n+1, 1, n+2000)
}

func acked(s step, from *session) uint64 {
	n := max(from.lastRequest, 2)
	return choose(s, optAcked, 0, n-1, n-2, 1, n+1)
}

// claim takes a name, a mode, and optionally the permits of a semaphore, how many to take, and their numbering.
func claim(name, mode int, permits values) *v1.Claim {
	c := &v1.Claim{Name: pick(name, names...), Mode: pick(mode, modes...)}
	if permits != nil {
		c.Mode, c.Permits = 0, pick[uint32](permits.at(0), 3, 3, 3, 0, 2)
		c.Take = min(uint32(1+permits.at(1)%3), cmp.Or(c.Permits, 3))
		if numbering := permits.at(2); numbering%2 == 1 {
			c.Numbered, c.Slots = true, pick(numbering/2, nil, []uint32{2}, []uint32{4, 1, 1}, []uint32{1, 0})
		}
	}
	return c
}

func appendClaim(claims []*v1.Claim, c *v1.Claim) []*v1.Claim {
	if slices.ContainsFunc(claims, func(other *v1.Claim) bool { return other.GetName() == c.GetName() }) {
		return claims
	}
	return append(claims, c)
}

// listedGrants returns the parents of a step, or else its enclosing grants.
func (w *world) listedGrants(s step, enclosing bool) (refs []*v1.GrantRef) {
	for _, v := range s.all(optParent) {
		if g := w.pickGrant(v.at(0)); enclosing == (v.at(2)%2 == 1) {
			refs = append(refs, &v1.GrantRef{GrantId: int64(g.id), SessionId: pick(v.at(1), 1, 1, 1, uint64(0)) * uint64(g.session.id)})
		}
	}
	return refs
}

// declaration returns one of three jobs. Its first use defines it: the claims of that step and those in the
// option, by default the first five names in X. Job numbers from 12 redefine it.
func (w *world) declaration(v values, claims []*v1.Claim) *v1.Declaration {
	job := &w.declarations[v.at(0)%len(w.declarations)]
	if *job != nil && v.at(0) < 12 {
		return *job
	}
	*job = &v1.Declaration{Id: "job" + strconv.Itoa(v.at(0)%len(w.declarations))}
	if len(v) < 2 {
		v = values{0, 0, 0, 1, 0, 2, 0, 3, 0, 4, 0}
	}
	for _, c := range claims {
		if c.GetTake() > 0 {
			(*job).Claims = append((*job).Claims, &v1.Claim{Name: c.GetName(), Permits: c.GetPermits(), Take: max(c.GetTake(), c.GetPermits())})
		}
	}
	for i := 1; i < len(v); i += 2 {
		(*job).Claims = appendClaim((*job).Claims, claim(v[i], v.at(i+1), nil))
	}
	for _, c := range claims {
		(*job).Claims = appendClaim((*job).Claims, c)
	}
	return *job
}

func (w *world) acquireRequest(s step) *v1.AcquireRequest {
	var permits values
	if v, ok := s.option(optPermits); ok {
		permits = values{v.at(0), v.at(1), v.at(2)}
	}
	claims := []*v1.Claim{claim(s.at(1), s.at(2), permits)}
	for _, v := range s.all(optClaim) {
		permits = nil
		if v.at(2) >= 13 {
			permits = values{v.at(3), v.at(4), v.at(2) - 13}
		}
		claims = appendClaim(claims, claim(s.at(1)+1+v.at(0), v.at(1), permits))
	}
	r := &v1.AcquireRequest{
		Wait: wait(s), Priority: priority(s), OnDeadlock: onDeadlock(s), Metadata: text(s),
		Parents: w.listedGrants(s, false), Enclosing: w.listedGrants(s, true),
		Lease: duration(s, optLease), MinHold: duration(s, optMinHold), MaxHold: duration(s, optMaxHold), LockDelay: duration(s, optLockDelay),
		Owner:     choose(s, optOwner, "", "k", "l", "an owner key that is too long to be stored inline"),
		Reentrant: choose(s, optReentrant, nil, new(false), new(true)), NotifyContention: s.has(optNotify), Cached: s.has(optFlag),
	}
	r.Claims = claims
	if len(claims) == 1 {
		r.Claims, r.Name, r.Mode, r.Permits, r.Take = nil, claims[0].GetName(), claims[0].GetMode(), claims[0].GetPermits(), claims[0].GetTake()
		r.Numbered, r.Slots = claims[0].GetNumbered(), claims[0].GetSlots()
	}
	if v, ok := s.option(optDeclaration); ok {
		r.Declaration = w.declaration(v, claims)
	}
	return r
}

// acquire takes a slot, a name and a mode.
func (w *world) acquire(s step) {
	from, r := w.slotSession(s), w.acquireRequest(s)
	r.RequestId = requestID(s, from)
	w.operation(s, from, &r.SessionId, &r.Acked, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: r}})
}

// acquireSessionless takes a principal, a name and a mode.
func (w *world) acquireSessionless(s step) {
	r := w.acquireRequest(s)
	r.Namespace, r.Ttl, r.Nonce = namespace(s), ttl(s), cmp.Or(nonce(s), "generated"+strconv.Itoa(len(w.calls)))
	w.call(&peerv1.Call{
		Identity: identity(s, pick(s.at(0), alice, bob)), Provisional: isProvisional(s),
		Call: &peerv1.Call_Operation{Operation: &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: r}}},
	})
}

// abandon takes a principal, and cancels its sessionless acquire.
func (w *world) abandon(s step) {
	request := &peerv1.Abandon{Namespace: namespace(s), Nonce: cmp.Or(nonce(s), "n0")}
	w.call(&peerv1.Call{Identity: identity(s, pick(s.at(0), alice, bob)), Call: &peerv1.Call_Abandon{Abandon: request}})
}

// release takes a grant.
func (w *world) release(s step) {
	g := w.pickGrant(s.at(0))
	from := w.sessionOr(s, g.session)
	r := &v1.ReleaseRequest{GrantId: int64(g.id), RequestId: requestID(s, from), Namespace: expected(s), WaiveMinHold: s.has(optFlag)}
	w.operation(s, from, &r.SessionId, &r.Acked, &v1.Operation{Operation: &v1.Operation_Release{Release: r}})
}

// renew takes a grant.
func (w *world) renew(s step) {
	g := w.pickGrant(s.at(0))
	from := w.sessionOr(s, g.session)
	r := &v1.RenewRequest{
		GrantId: int64(g.id), RequestId: requestID(s, from), Namespace: expected(s), Lease: duration(s, optLease), MinHold: duration(s, optMinHold),
	}
	if v, ok := s.option(optFlag); ok { // shortens after the latest entry, or one of the two before it
		r.Lease, r.MinHold, r.ShortenAfter = nil, nil, max(w.table.Index(), 3)-uint64(v.at(0)%3)
	} else if s.has(optText) {
		r.Metadata = new(choose(s, optText, "", "note", "", "a longer note"))
	}
	w.operation(s, from, &r.SessionId, &r.Acked, &v1.Operation{Operation: &v1.Operation_Renew{Renew: r}})
}

// claim selects one of a grant's claims or, with a value from 12, another name or none.
func (g *grant) claim(value int) lockcmd.Claim {
	if value >= 12 || len(g.claims) == 0 {
		return lockcmd.Claim{Name: pick(value, prefixes[:4]...)}
	}
	return pick(value, g.claims...)
}

// ladder lists the modes from weakest to strongest, each with its API value.
var ladder = [...]struct {
	mode lockcmd.Mode
	api  v1.Mode
}{{lockcmd.None, 0}, {lockcmd.IS, modes[4]}, {lockcmd.IX, modes[3]}, {lockcmd.S, modes[1]}, {lockcmd.SIX, modes[2]}, {lockcmd.X, modes[0]}}

// modeAbove returns the mode that is a number of rungs above another, wrapping around.
func modeAbove(mode lockcmd.Mode, rungs int) v1.Mode {
	i := 0
	for ladder[i].mode != mode {
		i++
	}
	return ladder[(i+rungs)%len(ladder)].api
}

// convert takes a grant, one of its claims and a mode, counted from the next stronger one. No mode drops the claim.
func (w *world) convert(s step) {
	g := w.pickGrant(s.at(0))
	from, held := w.sessionOr(s, g.session), g.claim(s.at(1))
	r := &v1.ConvertRequest{
		GrantId: int64(g.id), Name: held.Name, Mode: modeAbove(held.Mode, 1+s.at(2)), RequestId: requestID(s, from),
		Wait: wait(s), Priority: priority(s), OnDeadlock: onDeadlock(s), Parents: w.listedGrants(s, false), Namespace: expected(s),
	}
	r.Drop = r.GetMode() == v1.Mode_MODE_UNSPECIFIED
	w.operation(s, from, &r.SessionId, &r.Acked, &v1.Operation{Operation: &v1.Operation_Convert{Convert: r}})
}

// cancel takes a waiting request.
func (w *world) cancel(s step) {
	target := cmp.Or(newest(s.at(0), w.waiters), &waiter{session: cmp.Or(w.lastSender, w.session(0))})
	from := w.sessionOr(s, target.session)
	r := &v1.CancelRequest{RequestId: choose(s, optRequestID, cmp.Or(target.request, from.lastRequest), from.lastRequest+1, from.lastRequest, 1)}
	w.operation(s, from, &r.SessionId, &r.Acked, &v1.Operation{Operation: &v1.Operation_Cancel{Cancel: r}})
}

// operation sends an operation on its own or in an Execute request. sessionID and ack point to its fields.
func (w *world) operation(s step, from *session, sessionID, ack *uint64, op *v1.Operation) {
	w.lastSender = from
	if open := w.execute; open != nil && open.GetSessionId() == uint64(from.id) {
		open.Operations = append(open.Operations, op)
		return
	}
	call := &peerv1.Call{Identity: identity(s, from.principal)}
	if choose(s, optJoin, false, false, true) {
		call.Call = &peerv1.Call_Execute{Execute: &v1.ExecuteRequest{SessionId: uint64(from.id), Acked: acked(s, from), Operations: []*v1.Operation{op}}}
	} else {
		*sessionID, *ack = uint64(from.id), acked(s, from)
		call.Call, call.Provisional = &peerv1.Call_Operation{Operation: op}, isProvisional(s)
	}
	w.call(call)
	w.execute = call.GetExecute()
}

// renewSession takes a slot.
func (w *world) renewSession(s step) {
	from := w.slotSession(s)
	request := &v1.RenewSessionRequest{SessionId: uint64(from.id), Acked: acked(s, from)}
	w.call(&peerv1.Call{Identity: identity(s, from.principal), Call: &peerv1.Call_RenewSession{RenewSession: request}})
}

// closeSession takes a slot.
func (w *world) closeSession(s step) {
	from := w.slotSession(s)
	request := &v1.CloseSessionRequest{SessionId: uint64(from.id), Abandon: s.has(optFlag)}
	w.call(&peerv1.Call{Identity: identity(s, from.principal), Call: &peerv1.Call_CloseSession{CloseSession: request}})
}

// retry takes an earlier call, and sends it again.
func (w *world) retry(s step) {
	if call := newest(s.at(0), w.calls); call != nil {
		w.call(call)
	}
}

// tick takes a duration by which the next entry's stamp differs from the cluster time.
func (w *world) tick(s step) {
	w.stamp = w.table.Time() + pick(s.at(0), slices.Concat(durations, []time.Duration{
		time.Millisecond, 999 * time.Millisecond, 500 * time.Millisecond, -time.Second, 11 * time.Minute,
	})...).Milliseconds()
}
