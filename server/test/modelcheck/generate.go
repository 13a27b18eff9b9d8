package modelcheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// chooser supplies the generator's choices from a random source, fuzz input or rapid.
type chooser interface {
	// IntN returns a number from 0 to n-1.
	IntN(n int) int
}

// generator produces the batches of one scenario. It tracks earlier results so that most commands
// refer to existing sessions and grants.
type generator struct {
	chooser
	index      uint64
	now        lockcmd.Millis
	sessions   []*client
	grants     []knownGrant
	renewal    sentRenewal         // the latest
	script     [][]lockcmd.Command // queued batches of the current script
	sequel     func()              // extends the script after its batches have been applied
	scripts    int
	hot        []string // heavily contended lock names
	cold       int      // number of claims in 10 that use a rarely contended name
	epoch      uint32
	nonces     []lockcmd.Command // commands with a nonce, saved for retries
	batchLimit int               // exclusive limit on the size of an unscripted batch
	nesting    int               // percentage of acquires that list parents
	permits    int               // percentage of claims that are for permits
	caching    int               // percentage of acquires that wish for a cached grant
	upgraded   bool              // the scenario starts in the highest semantics version
	lastNested *lockcmd.Acquire
	admin      int    // percentage of commands that change the policy or tokens
	revision   uint64 // of the policy
	controls   controls
	moves      moves

	declaring    int // percentage of acquires with a declaration
	declarations [6]*lockcmd.Declaration
}

// client is the client-side state of a session.
type client struct {
	id        lockcmd.SessionID
	principal string
	namespace string
	implicit  bool
	next      uint64
	sent      []lockcmd.Command // commands saved for retries
	ended     bool
}

type sentRenewal struct {
	owner *client
	grant lockcmd.GrantID
	index uint64
}

// knownGrant is a grant that the generator has observed. It may have ended since.
type knownGrant struct {
	id     lockcmd.GrantID
	client *client
	names  []string
	ended  bool
}

var (
	ttls       = []lockcmd.Millis{1_000, 1_000, 2_000, 5_000, 30_000}
	waits      = []lockcmd.Millis{0, 0, 50, 200, 1_000, 5_000, 60_000, 60_000}
	timeSteps  = []lockcmd.Millis{0, 0, 0, 1, 10, 50, 50, 100, 200, 400}
	leases     = []lockcmd.Millis{0, 0, 0, 0, 100, 300, 1_000}
	maxHolds   = []lockcmd.Millis{0, 0, 0, 0, 0, 200, 1_000}
	minHolds   = []lockcmd.Millis{0, 0, 0, 0, 0, 0, 0, 0, 100, 1_500}
	delays     = []lockcmd.Millis{0, 0, 0, 100, 1_000}
	priorities = []int32{0, 0, 0, 0, 1, 1, -1, 5, -100, 100}
	modes      = []lockcmd.Mode{lockcmd.X, lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S,
		lockcmd.IX, lockcmd.IS, lockcmd.SIX}
	keys           = []string{"", "", "", "k", "an-owner-key-too-long-for-inline"}
	metadataValues = []string{"", "", "m", "n"}
	trees          = [][]string{
		{"a"},
		{"a", "b"},
		{"a", "a/b", "a/c", "a/b/d"},
		{"a", "b", "c", "a/x", "b/x"},
		{"r/a", "r/b", "r", "r/a/z", "q"},
		// "a-b" sorts before the children of "a", and the last name expands to 18 claims.
		{"a", "a-b", "a/b", "a/bc", "a/b" + strings.Repeat("/z", 16)},
	}
)

func pick[T any](g chooser, from []T) T { return from[g.IntN(len(from))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) >= 100-percent }

func newGenerator(c chooser) *generator {
	g := &generator{chooser: c}
	g.hot = pick(g, trees)
	g.cold = g.IntN(6)
	g.batchLimit = pick(g, []int{3, 8, 20})
	g.permits = pick(g, []int{0, 0, 0, 30, 80})
	g.nesting = pick(g, []int{0, 0, 20, 70})
	g.controls.percent = pick(g, []int{0, 0, 4, 15})
	g.declaring = pick(g, []int{0, 0, 0, 50, 95})
	g.admin = pick(g, []int{0, 0, 0, 3, 10})
	g.moves.percent = pick(g, []int{0, 0, 0, 0, 4})
	g.upgraded = g.chance(70)
	g.caching = pick(g, []int{0, 0, 15, 60})
	return g
}

// batch generates the next batch.
func (g *generator) batch() lockcmd.Batch {
	g.index++
	g.now += pick(g, timeSteps)
	switch {
	case g.chance(4):
		g.now += 1_000
	case g.chance(1) && g.chance(60):
		g.now += 40_000
	case g.chance(1) && g.chance(30):
		g.now += 600_000
	}
	b := lockcmd.Batch{Index: g.index, Stamp: g.now, Version: lockcmd.MaxSemanticsVersion}
	if g.chance(2) {
		b.Stamp -= 500 // cluster time must not move backwards
	}
	if g.index == 1 {
		key := uint64(g.IntN(10))
		floor := key % 2 * uint64(lockcmd.FirstToken(1)-20) // soon passes the first epoch that a recovery tries
		b.Commands = append(b.Commands, &lockcmd.Bootstrap{ClusterID: "model", SessionKey: key, TokenFloor: floor},
			&lockcmd.SetPolicy{Policy: permissivePolicy})
		if g.upgraded {
			b.Commands = append(b.Commands, &lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion})
		}
		for range 2 + g.IntN(5) {
			b.Commands = append(b.Commands, g.open())
		}
		return b
	}
	if sequel := g.sequel; len(g.script) == 0 && sequel != nil {
		g.sequel = nil
		sequel()
	}
	if len(g.script) == 0 && g.chance(8) {
		g.addScript()
	}
	if len(g.script) > 0 && g.chance(85) {
		b.Commands = append(b.Commands, g.script[0]...)
		g.script = g.script[1:]
		return b
	}
	for range g.IntN(g.batchLimit) {
		if c := g.command(); c != nil {
			b.Commands = append(b.Commands, c)
		}
	}
	return b
}

func (g *generator) open() lockcmd.Command {
	c := &lockcmd.OpenSession{Principal: mainPrincipal, Groups: pick(g, groupLists), Namespace: "default", TTL: pick(g, ttls)}
	if g.chance(15) {
		c.Principal = otherPrincipal
	}
	if g.chance(15) {
		c.Namespace = "other"
	}
	if g.chance(20) {
		c.Nonce, c.Metadata = fmt.Sprint("n", g.IntN(6)), pick(g, []string{"", "m"})
		g.nonces = append(g.nonces, c)
	}
	return c
}

// pickClient returns a random session, preferably a live one, or nil if there are none.
func (g *generator) pickClient() *client {
	if len(g.sessions) == 0 {
		return nil
	}
	for range 6 {
		if c := pick(g, g.sessions); !c.ended {
			return c
		}
	}
	return pick(g, g.sessions)
}

// acked occasionally returns an earlier request ID to acknowledge, and otherwise 0.
func (g *generator) acked(c *client) uint64 {
	if c.next > 0 && g.chance(6) {
		return uint64(g.IntN(int(c.next)))
	}
	return 0
}

// caller returns a Caller with the next request ID. It occasionally substitutes an incorrect ID,
// principal or session.
func (g *generator) caller(c *client) lockcmd.Caller {
	caller := lockcmd.Caller{Principal: c.principal, Groups: pick(g, groupLists), Session: c.id}
	c.next++
	caller.Request = c.next
	switch {
	case g.chance(8):
		caller.Request = 0
	case g.chance(3):
		caller.Request = uint64(g.IntN(int(c.next)+8)) + 1
	case g.chance(1):
		caller.Request = c.next + 1_000
	}
	caller.Acked = g.acked(c)
	switch {
	case g.chance(1):
		caller.Principal = "intruder"
	case g.chance(1):
		caller.Session = pick(g, []lockcmd.SessionID{0, c.id + 1, pick(g, g.sessions).id})
	}
	return caller
}

// expectedNamespace is usually empty, and sometimes wrong (HF-5.3).
func (g *generator) expectedNamespace(c *client) string {
	if g.chance(80) {
		return ""
	}
	return pick(g, []string{c.namespace, c.namespace, "other"})
}

func (g *generator) saveForRetry(c *client, command lockcmd.Command) lockcmd.Command {
	c.sent = append(c.sent, command)
	return command
}

// command generates a random command. It may return nil.
func (g *generator) command() lockcmd.Command {
	if g.chance(g.controls.percent) {
		return g.control()
	}
	if g.moves.percent > 0 && g.chance(g.moves.percent) {
		return g.move()
	}
	if g.permits > 0 && g.usesNewVersion(4) {
		return g.resize(pick(g, g.hot))
	}
	if g.chance(g.admin) {
		return g.administer()
	}
	c := g.pickClient()
	if c == nil || c.ended && g.chance(70) {
		return g.open()
	}
	switch n := g.IntN(1000); {
	case n < 400:
		return g.saveForRetry(c, g.acquire(c))
	case n < 550:
		if grant, owner := g.pickGrant(c); owner != nil {
			return g.saveForRetry(owner, &lockcmd.Release{Caller: g.caller(owner), Grant: grant.id, Namespace: g.expectedNamespace(owner),
				WaiveMinHold: g.chance(30)})
		}
	case n < 640:
		if grant, owner := g.pickGrant(c); owner != nil {
			return g.saveForRetry(owner, g.convert(owner, grant))
		}
	case n < 690:
		if r := g.renewal; r.owner != nil && g.chance(30) {
			return g.saveForRetry(r.owner, &lockcmd.Renew{Caller: g.caller(r.owner), Grant: r.grant, ShortenAfter: r.index})
		}
		if grant, owner := g.pickGrant(c); owner != nil {
			g.renewal = sentRenewal{owner, grant.id, g.index}
			return g.saveForRetry(owner, g.renew(owner, grant))
		}
	case n < 740:
		return g.cancel(c)
	case n < 820:
		return g.retry(c)
	case n < 870:
		return g.open()
	case n < 900:
		return &lockcmd.CloseSession{Principal: c.principal, Session: c.id, Abandon: g.chance(40)}
	case n < 930:
		return &lockcmd.RenewSession{Principal: c.principal, Session: c.id, Acked: g.acked(c)}
	case n < 965:
		return g.sessionless()
	case n < 980:
		if grant, _ := g.pickGrant(c); grant.id != 0 {
			return &lockcmd.RevokeGrant{Grant: grant.id, Reason: "why", Namespace: g.expectedNamespace(c),
				Session: pick(g, []lockcmd.SessionID{0, grant.client.id, c.id}), Principal: pick(g, operators)}
		}
	case n < 988:
		return &lockcmd.RevokeSession{Principal: pick(g, operators), Session: c.id, Reason: "because", Namespace: g.expectedNamespace(c)}
	case n < 993:
		return g.limits()
	case n < 995:
		return g.term()
	case n < 999:
		if g.chance(20) {
			g.epoch += 1 + uint32(g.IntN(3))
		}
		return &lockcmd.Recover{
			Epoch: pick(g, []uint32{g.epoch, g.epoch, 0, lockcmd.MaxEpoch + 1}), Grace: pick(g, []lockcmd.Millis{0, 200, 1000, 5000}),
			SessionKey: 10 + uint64(g.epoch), TokenOffset: g.epoch % 3 * 1000,
		}
	}
	return nil
}

// term activates a semantics version or begins a term. In the latter case, it may then prove a revert, and end the
// grace period early (HF-6.5, HF-6.6, HF-23.10).
func (g *generator) term() lockcmd.Command {
	if g.chance(25) {
		return &lockcmd.SetSemantics{Version: uint32(g.IntN(lockcmd.MaxSemanticsVersion + 2))}
	}
	if g.chance(50) {
		unknown := &lockcmd.RenewSession{Principal: mainPrincipal, Session: pick(g, []lockcmd.SessionID{1 << 20, 1 << 50, 1<<62 + 1})}
		g.enqueue(g.command(), unknown, g.command(), g.command(), &lockcmd.EndGrace{Principal: pick(g, operators)})
	}
	return &lockcmd.BeginTerm{
		TokenFloor:  pick(g, []uint64{0, 1000 * g.index, uint64(lockcmd.FirstToken(g.epoch)) + 1000*g.index, 1 << 62}),
		GracePeriod: pick(g, []lockcmd.Millis{0, 200, 1000}), StartGrace: pick(g, []lockcmd.GraceCause{lockcmd.NoGrace, lockcmd.GraceOfNewCluster}),
	}
}

// limits lowers the quotas, or marks memory as full for a few commands (HF-10.6).
func (g *generator) limits() lockcmd.Command {
	if g.chance(25) {
		g.enqueue(g.command(), g.command(), g.command(), &lockcmd.RecordAction{},
			&lockcmd.SetMemoryFull{}, &lockcmd.SetLimits{Limits: lockcmd.DefaultLimits})
		return &lockcmd.SetMemoryFull{Full: true}
	}
	return &lockcmd.SetLimits{Limits: lockcmd.Limits{WaitersPerName: uint32(1 + g.IntN(12)),
		GrantsPerSession: uint32(1 + g.IntN(20)), SessionsPerPrincipal: uint32(3 + g.IntN(20))}}
}

// pickGrant returns a known grant, preferably one of c's, and the client that should send the
// command.
func (g *generator) pickGrant(c *client) (knownGrant, *client) {
	if len(g.grants) == 0 {
		return knownGrant{}, nil
	}
	for range 8 {
		if grant := pick(g, g.grants); grant.client == c {
			return grant, c
		}
	}
	grant := pick(g, g.grants)
	if g.chance(10) {
		return grant, c // c may not be the holder
	}
	return grant, grant.client
}

func (g *generator) pickClaims(maxClaims int) []lockcmd.Claim {
	var claims []lockcmd.Claim
	for range 1 + g.IntN(maxClaims) {
		name := pick(g, g.hot)
		if g.IntN(10) < g.cold {
			name = fmt.Sprint("cold/", g.IntN(20))
		}
		if !slices.ContainsFunc(claims, func(c lockcmd.Claim) bool { return c.Name == name }) {
			claims = append(claims, g.randomClaim(name))
		}
	}
	return claims
}

func (g *generator) acquire(c *client) *lockcmd.Acquire {
	maxClaims := 1
	if g.chance(30) {
		maxClaims = 4
	}
	a := &lockcmd.Acquire{Caller: g.caller(c), Owner: pick(g, keys), Claims: g.pickClaims(maxClaims),
		WaitLimit: pick(g, waits), Priority: pick(g, priorities),
		GrantOptions: lockcmd.GrantOptions{Lease: pick(g, leases), MaxHold: pick(g, maxHolds), LockDelay: pick(g, delays), Metadata: pick(g, metadataValues)}, NoReentry: g.chance(8)}
	a.MinHold, a.NotifyContention = pick(g, minHolds), g.chance(25)
	if g.chance(10) {
		a.OnDeadlock = lockcmd.ReleaseOwner
	}
	if a.Session == 0 {
		a.Session = c.id
	}
	if g.chance(g.nesting) {
		g.nest(a)
	}
	if g.chance(g.declaring) {
		g.declare(a)
	}
	a.Claims = g.number(a.Claims)
	g.addHints(a)
	return a
}

func (g *generator) sessionless() lockcmd.Command {
	names := []string{"default", "default", "default", "other"}
	a := &lockcmd.Acquire{Caller: lockcmd.Caller{Principal: pick(g, []string{mainPrincipal, mainPrincipal, otherPrincipal}), Groups: pick(g, groupLists)},
		Claims: g.number(g.pickClaims(2)), WaitLimit: pick(g, waits), TTL: pick(g, ttls), Namespace: pick(g, names),
		GrantOptions: lockcmd.GrantOptions{Lease: pick(g, leases), LockDelay: pick(g, delays), Metadata: pick(g, metadataValues)}, Nonce: fmt.Sprint("a", g.IntN(30))}
	if g.chance(g.nesting / 2) {
		a.Parents = g.parents()
	}
	if g.chance(30) {
		return &lockcmd.Cancel{Caller: lockcmd.Caller{Principal: a.Principal}, Namespace: a.Namespace,
			Nonce: a.Nonce}
	}
	g.addHints(a)
	g.nonces = append(g.nonces, a)
	return a
}

// usesNewVersion is like chance, but rarely true in a scenario that would probably reject the command.
func (g *generator) usesNewVersion(percent int) bool {
	return g.chance(percent) && (g.upgraded || g.chance(5))
}

func (g *generator) renew(c *client, grant knownGrant) *lockcmd.Renew {
	r := &lockcmd.Renew{Caller: g.caller(c), Grant: grant.id, Namespace: g.expectedNamespace(c), Lease: pick(g, leases), MinHold: pick(g, minHolds)}
	if g.usesNewVersion(40) {
		r.SetMetadata, r.Metadata = true, pick(g, metadataValues)
	}
	return r
}

func (g *generator) convert(c *client, grant knownGrant) *lockcmd.Convert {
	v := &lockcmd.Convert{Caller: g.caller(c), Grant: grant.id, Name: pick(g, grant.names), Namespace: g.expectedNamespace(c),
		Mode: pick(g, modes), WaitLimit: pick(g, waits), Priority: pick(g, priorities)}
	switch {
	case g.chance(10):
		v.Name = ""
	case g.chance(5):
		v.Name = pick(g, g.hot)
	}
	if g.chance(12) {
		v.Mode = lockcmd.None
	}
	if g.chance(10) {
		v.OnDeadlock = lockcmd.ReleaseOwner
	}
	if g.chance(g.nesting) {
		v.Parents = g.parents()
	}
	v.Provisional = g.usesNewVersion(g.caching / 2)
	return v
}

func (g *generator) cancel(c *client) lockcmd.Command {
	caller := lockcmd.Caller{Principal: c.principal, Session: c.id}
	caller.Request = uint64(1 + g.IntN(int(c.next)+1))
	if g.chance(60) {
		caller.Request = uint64(max(1, int(c.next)-g.IntN(4)))
	}
	if g.chance(10) {
		caller.Request = c.next + 1 + uint64(g.IntN(3))
	}
	return &lockcmd.Cancel{Caller: caller}
}
