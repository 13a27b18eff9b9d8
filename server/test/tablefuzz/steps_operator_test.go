package tablefuzz

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func operator(s step) *peerv1.Identity { return identity(s, policy.AdminPrincipal) }

// freeze takes a prefix.
func (w *world) freeze(s step) {
	request := &v1.FreezeRequest{Namespace: namespace(s), Prefix: pick(s.at(0), prefixes...), Reason: cmp.Or(text(s), "repairs")}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_Freeze{Freeze: request}})
}

// thaw takes a freeze or, if there is none, a prefix.
func (w *world) thaw(s step) {
	request := &v1.ThawRequest{Namespace: namespace(s), Prefix: pick(s.at(0), prefixes...)}
	if freezes := view.Freezes(w.table, namespace(s)); len(freezes) > 0 {
		request.Prefix = pick(s.at(0), freezes...).Prefix
	}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_Thaw{Thaw: request}})
}

// revokeGrant takes a grant.
func (w *world) revokeGrant(s step) {
	g := w.pickGrant(s.at(0))
	request := &v1.RevokeGrantRequest{GrantId: int64(g.id), SessionId: uint64(w.sessionOr(s, g.session).id), Namespace: expected(s), Reason: text(s)}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_RevokeGrant{RevokeGrant: request}})
}

// revokeSession takes a slot.
func (w *world) revokeSession(s step) {
	request := &v1.RevokeSessionRequest{SessionId: uint64(w.slotSession(s).id), Namespace: expected(s), Reason: text(s)}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_RevokeSession{RevokeSession: request}})
}

// requestRelease takes a grant. The lease option sets revoke_after.
func (w *world) requestRelease(s step) {
	g := w.pickGrant(s.at(0))
	request := &v1.RequestReleaseRequest{
		GrantId: int64(g.id), SessionId: uint64(w.sessionOr(s, g.session).id), Namespace: expected(s), Reason: text(s), RevokeAfter: duration(s, optLease),
	}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_RequestRelease{RequestRelease: request}})
}

// clearTombstone takes an ended grant and one of its claims.
func (w *world) clearTombstone(s step) {
	g := cmp.Or(newest(s.at(0), w.endedGrants), w.pickGrant(0))
	request := &v1.ClearTombstoneRequest{GrantId: int64(g.id), Name: g.claim(s.at(1)).Name, Namespace: cmp.Or(expected(s), g.session.namespace)}
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_ClearTombstone{ClearTombstone: request}})
}

// setPolicy takes the roles, a prefix and a tenant. Its options set a lock policy for the prefix, except that each
// claim option sets one limit of the tenant's quota, the lease option limits the TTL, and the flag option
// takes a name and resizes its semaphore.
func (w *world) setPolicy(s step) {
	prefix, tenants := pick(s.at(1), prefixes...), []string{alice, bob}
	rule := &v1.Rule{Actions: []string{"lock", "read", "revoke"}, Namespace: choose(s, optNamespace, policy.Wildcard, namespaces...)}
	switch s.at(0) % 8 {
	case 4:
		tenants = []string{bob}
	case 5:
		tenants = []string{group, bob}
	case 6:
		rule.Prefix = prefix
	case 7:
		rule.Actions = []string{"lock"}
	}
	document := &v1.Policy{
		Roles: []*v1.Role{{Name: "tenants", Subjects: tenants, Rules: []*v1.Rule{rule}}},
		Audit: []*v1.AuditRule{{Namespace: policy.Wildcard, Prefix: prefix}},
	}
	if s.has(optClaim) {
		document.Quotas = []*v1.Quota{quota(s)}
	}
	settings := &v1.LockPolicy{
		Namespace: rule.GetNamespace(), Prefix: prefix, MinTtl: duration(s, optTTL), MaxTtl: duration(s, optLease),
		MinHold: duration(s, optMinHold), MaxHold: duration(s, optMaxHold), LockDelay: duration(s, optLockDelay),
		MaxWaiters: choose[uint32](s, optWait, 0, 1, 2), Permits: choose[uint32](s, optPermits, 0, 3, 2),
	}
	if strings.ContainsAny(s.String()[1:], "dlmswxy") {
		document.Locks = append(document.Locks, settings)
	}
	if ordering := choose(s, optPriority, "", "enforce", "warn", "off"); ordering != "" {
		for i, name := range []string{"team", "db", "job"} {
			if name != prefix {
				document.Locks = append(document.Locks, &v1.LockPolicy{Namespace: rule.GetNamespace(), Prefix: name, Rank: uint32(1 + i), Ordering: ordering})
			}
		}
	}
	if v, ok := s.option(optFlag); ok {
		resize(document, pick(v.at(0), names...), pick[uint32](v.at(1), 1, 2, 5))
	}
	revision := w.table.AdmissionState().Revision
	request := &v1.SetPolicyRequest{Policy: document, ExpectedRevision: choose(s, optBadGuard, nil, new(revision+1), &revision)}
	request.Rollback = revision%2 == 1
	w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_SetPolicy{SetPolicy: request}})
}

func resize(document *v1.Policy, name string, size uint32) {
	for _, entry := range document.GetLocks() {
		if entry.GetNamespace() == namespaces[0] && entry.GetPrefix() == name {
			entry.Resize = size
			return
		}
	}
	document.Locks = append(document.Locks, &v1.LockPolicy{Namespace: namespaces[0], Prefix: name, Resize: size})
}

// quota sets every numeric field that a claim option selects, so it needs no change for a new limit.
func quota(s step) *v1.Quota {
	q := pick(s.at(2), &v1.Quota{Principal: policy.Wildcard}, &v1.Quota{Namespace: policy.Wildcard},
		&v1.Quota{Principal: alice}, &v1.Quota{Namespace: namespaces[0]})
	for _, v := range s.all(optClaim) {
		setLimit(q.ProtoReflect(), v.at(0), 1+v.at(1))
	}
	if q.GetBurst() > 0 {
		q.Rate = max(q.GetRate(), 1)
	}
	return q
}

// administer takes an action and a token.
func (w *world) administer(s step) {
	if s.has(optFlag) {
		w.changeTerm(s)
		return
	}
	id, now := strings.Repeat(strconv.Itoa(s.at(1)%3), 16), w.table.Time()+1
	call := &peerv1.Call{Identity: operator(s)}
	switch s.at(0) % 5 {
	case 0:
		call.Call = &peerv1.Call_CreateToken{CreateToken: &peerv1.CreateToken{
			Id: id, Name: pick(s.at(2), "alice", "carol"), Hash: bytes.Repeat([]byte{byte(1 + s.at(3)%2)}, 32),
			CreateTimeMs: now, ExpireTimeMs: now + ttl(s).AsDuration().Milliseconds(),
		}}
	case 1:
		call.Call = &peerv1.Call_RevokeToken{RevokeToken: &v1.RevokeTokenRequest{Id: id}}
	case 2:
		call.Call = &peerv1.Call_RecordAction{RecordAction: &peerv1.RecordAction{Action: "cluster.transfer", Target: "n2", Result: "done", Reason: text(s)}}
	case 3:
		w.propose(&lockcmd.SetSemantics{Version: uint32(s.at(1) % (lockcmd.MaxSemanticsVersion + 1))})
		return
	case 4:
		w.propose(&lockcmd.Bootstrap{ClusterID: "second", SessionKey: 2, TokenFloor: uint64(lockcmd.FirstToken(9))})
		return
	}
	w.call(call)
}

// changeTerm is administer with the flag. It takes an action (begin a term, end the grace period, renew a session that
// was lost, or one that was guessed) and, for a term, the cause and length of a grace period.
func (w *world) changeTerm(s step) {
	renew := func(number uint64) {
		request := &v1.RenewSessionRequest{SessionId: uint64(w.table.NthSessionID(number))}
		w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_RenewSession{RenewSession: request}})
	}
	switch s.at(0) % 4 {
	case 0:
		w.commitIfPending()
		w.propose(&lockcmd.BeginTerm{
			TokenFloor: w.table.TokenCounter() + 1000, StartGrace: pick(s.at(1), lockcmd.NoGrace, lockcmd.GraceAfterLostWrite),
			GracePeriod: pick[lockcmd.Millis](s.at(2), 1000, 0, 100),
		})
	case 1:
		w.call(&peerv1.Call{Identity: operator(s), Call: &peerv1.Call_EndGracePeriod{EndGracePeriod: &v1.EndGracePeriodRequest{}}})
	case 2:
		renew(w.table.TokenCounter() + 1<<20)
	case 3:
		renew(1 << 60)
	}
}

// The remaining commands have no API message. Nodes build them from the state of the table, as these steps do.

// setLimits takes a value for each limit, where 0 keeps the default. The flag sets the memory-full flag instead,
// and optPermits the capacity and the minimum share.
func (w *world) setLimits(s step) {
	if v, ok := s.option(optPermits); ok {
		w.propose(&lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: uint64(v.at(0)) << 11, MinShare: uint64(v.at(1)) << 8}})
		return
	}
	if s.has(optFlag) {
		w.propose(&lockcmd.SetMemoryFull{Full: choose(s, optFlag, false, true, false)})
		return
	}
	w.propose(&lockcmd.SetLimits{Limits: lowered(lockcmd.DefaultLimits, s.values)})
}

// recoverCluster takes a grace period and a token offset. Like package recovery, it uses an entry of its own.
func (w *world) recoverCluster(s step) {
	w.commitIfPending()
	epoch := w.table.MinNextEpoch()
	w.propose(&lockcmd.Recover{
		Epoch: choose(s, optBadGuard, epoch, epoch-1, lockcmd.MaxEpoch+1), SessionKey: uint64(epoch)<<8 | 1,
		Grace: pick[lockcmd.Millis](s.at(0), 1000, 0, 100, 2*longTTL.Milliseconds()), TokenOffset: uint32(s.at(1)),
	})
	w.commit()
	if w.table.Sharding().Enabled() && !s.has(optFlag) {
		w.propose(&lockcmd.Reconcile{Guard: w.table.Guard()})
	}
}

func (w *world) guard(s step) lockcmd.IncarnationGuard {
	guard := w.table.Guard()
	guard.DirectoryEpoch += choose[uint32](s, optBadGuard, 0, 1)
	return guard
}

// enableSharding makes the table a directory cluster that serves every namespace, unless it is already sharded.
func (w *world) enableSharding() {
	if !w.table.Sharding().Enabled() {
		w.propose(&lockcmd.EnableSharding{Name: "east", IsDirectory: true})
		w.propose(&lockcmd.Reconcile{Guard: w.table.Guard()})
	}
}

// shard takes a command and its argument.
func (w *world) shard(s step) {
	kind, argument := s.at(0)%6, s.at(1)
	if kind != 0 {
		w.enableSharding()
	}
	switch kind {
	case 0:
		w.propose(&lockcmd.EnableSharding{Name: pick(argument, "east", "west"), IsDirectory: !s.has(optFlag)})
	case 1:
		w.propose(&lockcmd.Reconcile{Guard: w.guard(s), TokenFloor: w.table.TokenCounter() + uint64(argument)})
	case 2:
		w.propose(&lockcmd.AttachDirectory{Guard: w.guard(s), DirectoryID: pick(argument, "d0", "d1"), DirectoryEpoch: uint32(s.at(2) % 3)})
	case 3:
		w.propose(&lockcmd.UpdateDirectory{
			ExpectedRevision: w.table.DirectoryRevision() + choose[uint64](s, optBadGuard, 0, 1),
			Records:          []catalog.DirectoryRecord{{Key: pick(argument, "k0", "k1"), Value: pick(s.at(2), []byte("v"), nil)}},
		})
	case 4:
		w.propose(&lockcmd.SyncTokens{Guard: w.guard(s), Tokens: w.table.ExportTokens()})
	case 5:
		w.propose(&lockcmd.SyncTokens{Guard: w.guard(s), Tokens: pick(argument, directoryTokens()...)})
	}
}

// move takes the next state of a namespace and a token floor. A namespace that comes back brings the settings that
// it had when it left, unless the flag is set.
func (w *world) move(s step) {
	w.enableSharding()
	current := w.table.Placement(namespace(s))
	next := current
	next.Home = "west"
	next.State = pick(s.at(0), lockcmd.Draining, lockcmd.Serving, lockcmd.Revoking, lockcmd.Sealed, lockcmd.Away, lockcmd.Lapsed)
	if next.State <= current.State && !choose(s, optBadGuard, false, false, true) {
		next.Generation++
	}
	command := &lockcmd.SetPlacement{Guard: w.table.Guard(), Placement: next, TokenFloor: w.table.TokenCounter() + uint64(s.at(1))}
	command.Guard.Epoch += choose[uint32](s, optBadGuard, 0, 1, 0)
	if current.State < lockcmd.Away {
		pages := [][]byte{w.table.ExportSettings(next.Namespace)}
		for page := w.table.ExportTombstones(next.Namespace, 0, 1); page.Data != nil; page = w.table.ExportTombstones(next.Namespace, page.Last, 1) {
			pages = append(pages, page.Data)
		}
		w.exported[next.Namespace] = pages
	} else if pages := w.exported[next.Namespace]; next.State == lockcmd.Serving && !s.has(optFlag) && pages != nil {
		for i, page := range pages[1:] {
			w.propose(&lockcmd.ImportTombstones{
				Guard: command.Guard, Namespace: next.Namespace, Generation: next.Generation, Index: uint32(i), Age: int64(s.at(1)), Page: page,
				Imposed: s.at(1)%2 == 0,
			})
		}
		command.Settings, command.MayDecline = pages[0], true
	}
	w.propose(command)
}
