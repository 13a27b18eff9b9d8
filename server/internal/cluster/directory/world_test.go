package directory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// A world is a deterministic model of three clusters. Each has a real lock table and a real Node, and only
// Raft, the network and the clock are simulated. A task is a coroutine that the scheduler can suspend
// before and after each command and each call.

const (
	hub = "hub" // the directory cluster
	// holderTTL is the TTL of every session, and also the grace period of every recovery.
	holderTTL = 3 * time.Second
	jobHold   = 24 * time.Hour
)

var (
	clusterNames = []string{"east", hub, "west"}
	namespaces   = []string{"a", "b"}
	jobs         = []string{"daily", "nightly"}

	errLost = errors.New("message lost")
)

type world struct {
	t      *testing.T
	rng    *rand.Rand
	now    time.Time
	serial int

	sites  map[string]*cluster // the clusters that the endpoints lead to
	stale  map[string]*cluster // deposed leaders, which may still respond
	copies []*cluster          // rehearsals, which can call but cannot be called

	tasks   []*task
	running *task // nil outside tasks, where calls are immediate and reliable
	ambush  bool  // a task has stopped at a critical step, and asks for a disaster before it resumes

	holders map[string]holder // the last grant of each namespace's only lock
	audited map[string]int    // successful actions by name
	trace   []string
}

type holder struct {
	cluster *cluster
	grant   lockcmd.Result
	until   time.Time // when the client stops trusting the grant
}

// cluster is one incarnation of a cluster, or a frozen replica of one.
type cluster struct {
	world  *world
	name   string
	table  locktable.Table
	origin time.Time // cluster time 0
	node   *Node
	down   bool // it commits nothing

	clockErr    error
	unconfirmed bool
	reverts     []string // the evidence that it has acted on
	mayDiverge  bool     // otherwise a call of Diverged is a false alarm
	diverged    string
}

type task struct {
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	wakeAt int // step of the simulation
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// newWorld returns clusters that have not started yet. Each namespace has a role, a freeze, and minimum
// holds, each of which needs its own page in an export.
func newWorld(t *testing.T, seed uint64) *world {
	w := &world{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		sites: map[string]*cluster{}, stale: map[string]*cluster{}, holders: map[string]holder{}, audited: map[string]int{},
	}
	for _, name := range clusterNames {
		w.wipe(name)
	}
	role := policy.Role{Name: "workers", Subjects: []string{"token:worker"}}
	for _, namespace := range namespaces {
		role.Rules = append(role.Rules, policy.Rule{Actions: []string{"lock"}, Namespace: namespace})
		w.sites[hub].apply(&lockcmd.Freeze{Namespace: namespace, Prefix: "frozen", Reason: "test"})
		for _, name := range jobs {
			w.sites[hub].runJob(namespace, name, jobHold)
		}
	}
	w.sites[hub].setPolicy(policy.Document{Roles: []policy.Role{role}})
	return w
}

// runJob leaves a minimum hold.
func (c *cluster) runJob(namespace, name string, minHold time.Duration) {
	result := c.apply(&lockcmd.Acquire{
		Namespace: namespace, TTL: holderTTL.Milliseconds(), Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
		GrantOptions: lockcmd.GrantOptions{MinHold: minHold.Milliseconds()},
	})
	c.apply(&lockcmd.CloseSession{Session: result.Session})
}

// checkSettings fails if a namespace is served without what newWorld gave it.
func (w *world) checkSettings(namespace string) {
	w.t.Helper()
	home := w.home(namespace)
	if home == nil {
		return
	}
	if len(view.Freezes(home.table, namespace)) == 0 || len(home.table.AdmissionState().Policy.Extract(namespace).Roles) == 0 {
		w.fatalf("lost settings: %s serves %s without its freeze or role", home.name, namespace)
	}
	for _, name := range jobs {
		if !view.InUse(home.table, namespace, name) {
			w.fatalf("lost settings: %s serves %s without the minimum hold on %s", home.name, namespace, name)
		}
	}
}

func (w *world) logf(format string, args ...any) {
	w.trace = append(w.trace, w.now.Format("04:05.0 ")+fmt.Sprintf(format, args...))
}

func (w *world) fatalf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(w.trace[max(0, len(w.trace)-60):], "\n"))
}

func (w *world) newCluster(name string, table locktable.Table) *cluster {
	c := &cluster{world: w, name: name, table: table, origin: w.now.Add(-time.Duration(table.Time()) * time.Millisecond)}
	c.restart()
	return c
}

// restart loses the leader's memory. The tasks of the old Node go on, like its messages in flight.
func (c *cluster) restart() {
	config := Config{
		Name: c.name, Local: c, Confirmation: c, Transport: c.world, Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return c.world.now },
		CheckClock: func() error { return c.clockErr },
	}
	if c.name == hub {
		config.Clusters = map[string][]string{"east": {"east"}, hub: {hub}, "west": {"west"}}
	} else {
		config.Directory = []string{hub}
	}
	c.node = New(config)
	c.node.pageBytes = 1
}

func (w *world) replace(c *cluster) {
	if old := w.sites[c.name]; old != nil {
		old.down = true
	}
	w.sites[c.name] = c
	delete(w.stale, c.name)
	w.logf("%s is now %s in epoch %d with %v", c.name, c.table.ClusterID(), c.table.Epoch(), c.table.Placements())
}

func (w *world) wipe(name string) {
	w.serial++
	c := w.newCluster(name, locktable.New())
	c.apply(&lockcmd.Bootstrap{ClusterID: name + strconv.Itoa(w.serial), SessionKey: w.rng.Uint64()})
	w.replace(c)
}

func (c *cluster) backup() []byte { return must(c.table.Snapshot().ReadAll()) }

// recovered starts a new incarnation as package recovery does (HF-23.4).
func (w *world) recovered(name string, backup []byte) *cluster {
	epoch := must(recovery.EpochAt(w.now))
	w.now = w.now.Add(time.Second)
	c := w.newCluster(name, must(locktable.Restore(bytes.NewReader(backup))))
	if result := c.apply(&lockcmd.Recover{Epoch: epoch, SessionKey: w.rng.Uint64(), Grace: holderTTL.Milliseconds()}); result.Outcome == lockcmd.Rejected {
		w.fatalf("cannot recover %s: %v", name, result.Rejection)
	}
	return c
}

func (w *world) restore(name string, backup []byte) { w.replace(w.recovered(name, backup)) }

// setPolicyFull leaves no room for an imported role, or makes room again.
func (c *cluster) setPolicyFull(full bool) {
	document := c.table.AdmissionState().Policy.Document()
	document.Roles = slices.DeleteFunc(slices.Clone(document.Roles), func(r policy.Role) bool { return len(r.Rules) == 0 })
	for i := 0; full && len(document.Roles) < policy.MaxRoles; i++ {
		document.Roles = append(document.Roles, policy.Role{Name: strconv.Itoa(i)})
	}
	c.setPolicy(document)
}

func (c *cluster) setPolicy(document policy.Document) {
	if result := c.apply(&lockcmd.SetPolicy{Policy: document}); result.Outcome != lockcmd.Done {
		c.world.fatalf("cannot set the policy of %s: %+v", c.name, result)
	}
}

// apply commits at most one command, and works off the backlog.
func (c *cluster) apply(commands ...lockcmd.Command) (result lockcmd.Result) {
	for more := true; more; commands = nil {
		effects := c.table.Apply(lockcmd.Batch{Index: c.table.Index() + 1, Stamp: c.world.now.Sub(c.origin).Milliseconds(), Commands: commands})
		more = effects.Backlog
		if len(commands) > 0 {
			result = effects.Results[0]
		}
	}
	return result
}

func (c *cluster) View(read func(locktable.Table)) { read(c.table) }

func (c *cluster) AdmissionState() *lockcmd.AdmissionState { return c.table.AdmissionState() }

func (c *cluster) IsLeader() bool  { return true }
func (c *cluster) Term() uint64    { return 1 }
func (c *cluster) Confirmed() bool { return !c.unconfirmed }
func (c *cluster) Confirm()        { c.unconfirmed = false }

func (c *cluster) Barrier(context.Context) error {
	if c.down {
		return errLost
	}
	return nil
}

func (c *cluster) Reverted(_ context.Context, evidence string, _ uint64) error {
	c.reverts = append(c.reverts, evidence)
	return nil
}

func (c *cluster) Diverged(_ context.Context, evidence string) {
	if !c.mayDiverge {
		c.world.t.Errorf("false alarm in %s: %s", c.name, evidence)
	}
	c.diverged = evidence
}

func (c *cluster) Submit(_ context.Context, command lockcmd.Command) (result lockcmd.Result, err error) {
	if !c.world.travel() || c.down {
		return result, errLost
	}
	result = c.apply(command)
	if !c.world.travel() {
		return lockcmd.Result{}, errLost
	}
	return result, nil
}

func (c *cluster) Audit(_ context.Context, _, action, target string, run func() error) error {
	if action == "namespace.commit" {
		c.world.inviteAmbush(15)
	}
	if !c.world.travel() {
		return errLost
	}
	err := run()
	if err == nil {
		c.world.audited[action]++
	}
	c.world.logf("%s/%d: %s %s: %v", c.name, c.table.Epoch(), action, target, err)
	return err
}

// Call implements Transport.
func (w *world) Call(ctx context.Context, endpoints []string, req proto.Message) (proto.Message, error) {
	deliver := func() (proto.Message, error) {
		if !w.travel() || len(endpoints) == 0 || w.sites[endpoints[0]].down {
			return nil, errLost
		}
		c := w.sites[endpoints[0]]
		if w.fault(5) {
			c = cmp.Or(w.stale[c.name], c)
		}
		return c.node.Handle(ctx, "", req)
	}
	if _, changes := req.(*dirv1.ApplyRequest); changes && w.fault(20) {
		w.spawn(func() { _, _ = deliver() }).wakeAt = w.running.wakeAt + w.rng.IntN(maxDelay)
	}
	if change, _ := req.(*dirv1.ApplyRequest); change.GetPlace().GetActivates() && w.fault(10) {
		w.sites[endpoints[0]].setPolicyFull(true)
		defer w.sites[endpoints[0]].setPolicyFull(false)
	}
	if change, _ := req.(*dirv1.ApplyRequest); change.GetPlace().GetActivates() || change.GetStore().GetIndex() == 1 {
		w.inviteAmbush(5)
	}
	resp, err := deliver()
	if !w.travel() {
		return nil, errLost
	}
	return resp, err
}

// fault returns true with a probability in percent, but only within a task.
func (w *world) fault(percent int) bool { return w.running != nil && w.rng.IntN(100) < percent }

// travel may suspend the running task, and reports whether its message arrives.
func (w *world) travel() bool {
	if w.fault(10) {
		w.running.yield(struct{}{})
	}
	return !w.fault(1)
}

func (w *world) inviteAmbush(percent int) {
	if w.fault(percent) {
		w.ambush = true
		w.running.yield(struct{}{})
	}
}

func (w *world) spawn(run func()) *task {
	t := &task{}
	t.resume, _ = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		run()
	})
	w.tasks = append(w.tasks, t)
	return t
}

// clusters returns every cluster that clients can use.
func (w *world) clusters() []*cluster {
	all := slices.Clone(w.copies)
	for _, name := range clusterNames {
		if c := w.sites[name]; !c.down {
			all = append(all, c)
		}
	}
	return all
}

func (w *world) advance(d time.Duration) {
	w.now = w.now.Add(d)
	for _, c := range w.clusters() {
		c.apply()
	}
}

// acquire tries to take a namespace's lock, and checks mutual exclusion and the order of tokens.
func (w *world) acquire(c *cluster, namespace string) bool {
	must(0, c.node.enable(w.t.Context()))
	w.serial++
	result := c.apply(&lockcmd.Acquire{
		Namespace: namespace, TTL: holderTTL.Milliseconds(), Nonce: strconv.Itoa(w.serial), Claims: []lockcmd.Claim{{Name: "lock", Mode: lockcmd.X}},
	})
	if result.Outcome != lockcmd.Granted {
		return false
	}
	if last := w.holders[namespace]; w.now.Before(last.until) {
		w.fatalf("double grant: %s granted in %s, where a client of %s holds the lock", c.name, namespace, last.cluster.name)
	} else if result.Grant.Token <= last.grant.Grant.Token {
		w.fatalf("falling token: %s issued %d in %s after %d", c.name, result.Grant.Token, namespace, last.grant.Grant.Token)
	}
	w.holders[namespace] = holder{c, result, w.now.Add(holderTTL)}
	return true
}

func (w *world) release(namespace string) {
	if h := w.holders[namespace]; w.now.Before(h.until) && !h.cluster.down {
		h.cluster.apply(&lockcmd.CloseSession{Session: h.grant.Session})
		h.until = w.now
		w.holders[namespace] = h
	}
}

// home returns the only cluster that serves a namespace, or nil.
func (w *world) home(namespace string) (home *cluster) {
	for _, c := range w.clusters() {
		if c.table.Sharding().Reconciled && c.table.Placement(namespace).State < lockcmd.Sealed {
			if home != nil {
				w.fatalf("two homes: %s and %s both serve %s", home.name, c.name, namespace)
			}
			home = c
		}
	}
	return home
}

func (w *world) request(name string, req proto.Message) error {
	_, err := w.sites[name].node.Handle(w.t.Context(), "", req)
	return err
}

func moveRequest(namespace, target string) *v1.MoveNamespaceRequest {
	return &v1.MoveNamespaceRequest{Namespace: namespace, Cluster: target, DrainTimeout: durationpb.New(time.Second)}
}

func forgetRequest(name string) *v1.ForgetClusterRequest {
	return &v1.ForgetClusterRequest{Cluster: name, Grace: durationpb.New(holderTTL)}
}

// coordinate runs a directory's coordinator without faults.
func (w *world) coordinate(c *cluster, d time.Duration) {
	for range d / busyInterval {
		_ = c.node.supervise(w.t.Context()) // GetDirectory reports the error.
		for _, name := range clusterNames {
			c.node.poll(w.t.Context(), name)
		}
		w.advance(busyInterval)
	}
}

func (w *world) status() *v1.GetDirectoryResponse { return w.sites[hub].node.describe() }

func (w *world) isCalm() bool {
	status := w.status()
	return status.GetReconciled() &&
		!slices.ContainsFunc(status.GetClusters(), func(c *v1.DirectoryCluster) bool { return !c.GetReady() }) &&
		!slices.ContainsFunc(status.GetNamespaces(), func(e *v1.DirectoryEntry) bool { return inProgress(e.GetMove()) })
}
