package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

const (
	patience   = 60 * time.Second // for the cluster to be well again
	clientsPer = 3                // processes
	firstPort  = 7480
)

// round is one cluster, from its birth until its history is judged.
type round struct {
	config  Config
	places  *places
	chance  *rand.Rand
	cluster *devcluster.Cluster
	http    *http.Client
	store   *registers
	clients []*process
	usage   []usage      // of each node, before the load
	grown   usage        // the most by which a node had more when all was over
	flawed  map[int]bool // nodes that go on with a log that a fault has damaged

	mu       sync.Mutex
	troubles []string
	strikes  []strike
	found    map[string]int // what faults have led to, by name
	kept     keptLog        // of logs as they were at some time, since a disk may lose them
}

// strike is one fault that was injected.
type strike struct {
	fault    string
	from, to time.Duration
}

func (r *round) trouble(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.troubles = append(r.troubles, fmt.Sprintf(format, args...))
	fmt.Fprintf(r.config.Out, "VIOLATION: "+format+"\n", args...)
}

func (r *round) broken() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.troubles) > 0
}

func (r *round) finds(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.found[what]++
}

// newRound starts a cluster and its load.
func newRound(ctx context.Context, config Config, p *places, nodes int, seed uint64) (*round, error) {
	r := &round{config: config, places: p, chance: rand.New(rand.NewPCG(seed, 1)),
		found: map[string]int{}, flawed: map[int]bool{}, kept: keptLog{},
		http: &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}}
	setup := devcluster.Config{Binary: config.Binary, Dir: p.dir, Nodes: nodes, ClientPort: firstPort,
		NodeArgs: func(i int) []string { return logArgs(nodes, i) }}
	if p.points != nil {
		if err := os.MkdirAll(p.points.dir, 0o700); err != nil {
			return nil, err
		}
		setup.Env = append(os.Environ(), failpoint.DirEnv+"="+p.points.dir)
	}
	home := "127.0.0.1"
	if p.can(network) {
		home = p.home()
		for i := range nodes {
			setup.Hosts = append(setup.Hosts, p.host(i))
		}
		setup.Prefix = p.within
	} else {
		port, err := devcluster.FreePorts(nodes)
		if err != nil {
			return nil, err
		}
		setup.ClientPort = port
	}
	if p.can(disks) {
		for i := range nodes {
			if err := p.makeDisk(i); err != nil {
				return nil, err
			}
		}
	}
	var err error
	if r.cluster, err = devcluster.New(setup); err != nil {
		return nil, err
	}
	start, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := r.cluster.Start(start); err != nil {
		return r, err
	}
	if r.store, err = newRegisters(home + ":0"); err != nil {
		return r, err
	}
	for _, n := range r.cluster.Nodes {
		r.usage = append(r.usage, r.usageOf(n))
	}
	for i := range clientsPer {
		if err := r.startClient(fmt.Sprintf("c%d", i+1)); err != nil {
			return r, err
		}
	}
	return r, nil
}

// status asks a node how the cluster is.
func (r *round) status(n *devcluster.Node) (*v1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return holdfastv1connect.NewClusterServiceClient(r.http, n.ClientURL).GetStatus(ctx, &v1.GetStatusRequest{})
}

// leader is the number of the node that says it leads, -1 if none does.
func (r *round) leader() int {
	for i, n := range r.cluster.Nodes {
		if n.PID() == 0 {
			continue
		}
		if s, err := r.status(n); err == nil && s.GetLeaderId() != "" && s.GetLeaderId() == s.GetNodeId() {
			return i
		}
	}
	return -1
}

// victim is the leader or any follower.
func (r *round) victim(leads bool) int {
	leader := r.leader()
	if leads && leader >= 0 {
		return leader
	}
	for {
		if i := r.chance.IntN(len(r.cluster.Nodes)); i != leader || len(r.cluster.Nodes) == 1 {
			return i
		}
	}
}

// within waits until something is so.
func within(d time.Duration, ok func() bool) bool {
	for end := time.Now().Add(d); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// well tells whether all nodes run, know a leader, have a vote, are noted at their addresses, and have caught up. Without
// the votes the next fault could take the majority away for good.
func (r *round) well() bool {
	var applied []uint64
	for _, n := range r.cluster.Nodes {
		s, err := r.status(n)
		if err != nil || !s.GetHealthy() || s.GetLeaderId() == "" || voters(s) != len(r.cluster.Nodes) {
			return false
		}
		if !slices.ContainsFunc(s.GetMembers(), func(m *v1.Member) bool {
			return m.GetNodeId() == s.GetNodeId() && m.GetPeerAddress() == n.PeerAddr
		}) {
			return false
		}
		applied = append(applied, s.GetStamp().GetIndex())
	}
	for _, a := range applied {
		if a+200 < applied[0] {
			return false
		}
	}
	return true
}

func voters(s *v1.GetStatusResponse) (n int) {
	for _, m := range s.GetMembers() {
		if m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
			n++
		}
	}
	return n
}

// torment injects one fault after the other for as long as the round is to last.
func (r *round) torment(ctx context.Context, length time.Duration, next func() fault) {
	for end := time.Now().Add(length); time.Now().Before(end) && ctx.Err() == nil && !r.broken(); {
		time.Sleep(r.upTo(r.config.Calm))
		r.strike(next())
	}
}

func (r *round) upTo(d time.Duration) time.Duration {
	return time.Duration(r.chance.Int64N(int64(d) + 1))
}

// strike injects a fault, ends it after a while, and has the cluster recover.
func (r *round) strike(f fault) {
	s := strike{fault: f.name, from: now()}
	undo, err := f.inject(r)
	if err != nil {
		r.trouble("%s could not be injected: %v", f.name, err)
		return
	}
	if undo == nil {
		return
	}
	r.note("%s", f.name)
	time.Sleep(r.config.Hold/6 + r.upTo(r.config.Hold*5/6))
	if err := undo(); err != nil {
		r.trouble("%s could not be ended: %v", f.name, err)
	}
	s.to = now()
	r.mu.Lock()
	r.strikes = append(r.strikes, s)
	r.mu.Unlock()
	r.note("end of %s", f.name)
	r.restore(f)
	r.note("well after %s", f.name)
}

// note writes the schedule of a round, beside the logs of its nodes.
func (r *round) note(format string, args ...any) {
	f, err := os.OpenFile(filepath.Join(r.places.dir, "schedule.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	_, _ = fmt.Fprintf(f, "%s "+format+"\n", append([]any{time.Now().UTC().Format("15:04:05.000")}, args...)...)
}

// restore starts what has ended, replaces what is damaged, and waits until the cluster is well again. What
// a fault must not do is a violation.
func (r *round) restore(f fault) {
	var ended []int
	for i, n := range r.cluster.Nodes {
		if n.PID() != 0 {
			continue
		}
		if !f.ends && !r.flawed[i] {
			r.trouble("%s: %s has ended by itself:\n%s", f.name, n.Name, n.LogTail())
			return
		}
		if err := r.start(i); err != nil {
			r.trouble("%s: %v", f.name, err)
			return
		}
		ended = append(ended, i)
	}
	for _, i := range ended { // after all have started: some alone have no majority
		switch err := r.awaitReady(i); {
		case err == nil && f.ends:
			continue
		case err == nil: // it was excused by damage that it does not have
			r.trouble("%s: %s has ended by itself, and starts again", f.name, r.node(i).Name)
			return
		case !f.damages && !r.flawed[i]:
			r.trouble("%s: %v", f.name, err)
			return
		}
		if !r.replaceDamaged(f, i) {
			return
		}
	}
	well := func() bool {
		for _, i := range ended { // some damage is met only when the log is cut
			if (f.damages || r.flawed[i]) && r.node(i).PID() == 0 && !r.replaceDamaged(f, i) {
				return true
			}
		}
		return r.well()
	}
	if !within(patience, well) {
		r.trouble("the cluster is not well %v after %s: %s", patience, f.name, r.states())
	}
}

func (r *round) replaceDamaged(f fault, i int) bool {
	if f.damages {
		r.finds(f.name + ": damage was noticed")
	} else {
		r.finds("damage was noticed during a later fault")
	}
	r.keepLog(i)
	err := r.replace(i)
	if err != nil {
		r.trouble("%s: %s could not be replaced: %v", f.name, r.node(i).Name, err)
	}
	return err == nil
}

// states tells how each node is.
func (r *round) states() string {
	var all []string
	for _, n := range r.cluster.Nodes {
		s, err := r.status(n)
		all = append(all, fmt.Sprintf("%s (pid %d): leader %q index %d sessions %d healthy %v %v", n.Name, n.PID(), s.GetLeaderId(),
			s.GetStamp().GetIndex(), s.GetSessions(), s.GetHealthy(), err))
	}
	return strings.Join(all, "; ")
}

// settle ends the load, waits until all nodes agree, and tells at which index.
func (r *round) settle() (index uint64) {
	for _, c := range r.clients {
		c.say("stop")
		_ = c.in.Close()
	}
	for _, c := range r.clients {
		select {
		case <-c.done:
		case <-time.After(patience):
			r.trouble("client %s does not end", c.name)
			_ = c.cmd.Process.Kill()
			<-c.done
		}
	}
	if !within(patience, func() bool { index = r.agreed(); return index > 0 }) {
		r.trouble("the nodes do not agree %v after the last fault: %s", patience, r.states())
	}
	for i, n := range r.cluster.Nodes {
		u := r.usageOf(n)
		if grown := u.beyond(r.usage[i]); grown != "" {
			r.trouble("%s has %s after all clients have gone", n.Name, grown)
		}
		r.grown.goroutines = max(r.grown.goroutines, u.goroutines-r.usage[i].goroutines)
		r.grown.files = max(r.grown.files, u.files-r.usage[i].files)
	}
	return index
}

// agreed is the index at which all nodes have the same state, with no session left in it; 0 if they
// have not.
func (r *round) agreed() uint64 {
	var first *v1.GetStatusResponse
	for _, n := range r.cluster.Nodes {
		s, err := r.status(n)
		if err != nil || s.GetSessions() > 0 {
			return 0
		}
		if first == nil {
			first = s
		}
		if s.GetStamp().GetIndex() != first.GetStamp().GetIndex() {
			return 0
		}
		if s.GetStateHash() != first.GetStateHash() {
			r.trouble("at %d %s has another state than %s", s.GetStamp().GetIndex(), s.GetNodeId(), first.GetNodeId())
		}
	}
	return first.GetStamp().GetIndex()
}

// end ends all that runs.
func (r *round) end() {
	for _, c := range r.clients {
		_ = c.cmd.Process.Kill()
		<-c.done
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if r.cluster != nil {
		for _, n := range r.cluster.Nodes {
			n.Resume()
		}
		r.cluster.Stop(ctx)
	}
	if r.store != nil {
		_ = r.store.server.Close()
	}
}

// keepData puts logs and data of a failed round where the next one, or its end, does not remove them.
func (r *round) keepData() {
	kept := r.config.Dir + ".failed"
	if err := run("cp", "-r", r.config.Dir, kept); err == nil {
		fmt.Fprintf(r.config.Out, "data and logs are kept in %s\n", kept)
	}
}

// clean makes room for the next round.
func (r *round) clean() {
	if r.cluster == nil {
		return
	}
	for i, n := range r.cluster.Nodes {
		if r.places.can(disks) {
			r.places.removeDisk(i)
		}
		_ = wipe(n.Dir)
		_ = wipe(filepath.Dir(n.LogFile))
	}
}
