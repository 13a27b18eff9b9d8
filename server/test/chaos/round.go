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
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/test/regions"
)

const (
	recoveryTimeout = 60 * time.Second // limit for the cluster to become healthy
	numClients      = 3                // running client processes
	firstPort       = 7480
)

// round manages one cluster from startup to the verification of its history.
type round struct {
	config    Config
	testbed   *testbed
	rng       *rand.Rand
	cluster   *devcluster.Cluster
	http      *http.Client
	registers *registers
	clients   []*clientProcess
	baseline  []usage      // resource usage per node before the load started
	growth    usage        // largest increase over the baseline at the end of the round
	corrupted map[int]bool // nodes whose log may have undetected corruption

	refusals      int                  // an operator's mistakes that were refused; see drill_slips.go
	dataDestroyed bool                 // a node was wiped or rolled back, together with its audit log
	key           encryption.KeySource // zero on an open cluster
	wrappingKeys  []string             // lines of the key file
	clientEnv     []string             // credentials of the client processes

	endpoints   []string         // of the clients and the CLI
	regions     *regions.Regions // nil unless the cluster has standbys
	epochs      []*epoch         // the last one is current
	grace       time.Duration    // of each recovery
	archiving   bool             // the nodes have a backup store
	backup      backupFile       // the last one saved
	heldLocks   int              // held in addition to the clients' locks
	skipHistory bool             // see useDefaults

	mu         sync.Mutex
	violations []string
	injections []injection
	effects    map[string]int // counts of tolerated fault effects, for the report
	archive    logArchive
}

// injection records when a fault was active.
type injection struct {
	fault    string
	from, to time.Duration
}

func (r *round) violationf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, fmt.Sprintf(format, args...))
	fmt.Fprintf(r.config.Out, "VIOLATION: "+format+"\n", args...)
}

func (r *round) failed() bool { return r.err() != nil }

func (r *round) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.violations) == 0 {
		return nil
	}
	return fmt.Errorf("%d violations, first: %s", len(r.violations), r.violations[0])
}

func (r *round) countEffect(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.effects[name]++
}

func (r *round) status(n *devcluster.Node) (*v1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return holdfastv1connect.NewClusterServiceClient(rpcclient.New(r.http, n.ClientURL)).GetStatus(ctx, &v1.GetStatusRequest{})
}

// leader returns the index of a node that reports itself as leader, or -1.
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

// pickNode returns the leader if wantLeader is set and there is one, and otherwise a random
// follower.
func (r *round) pickNode(wantLeader bool) int {
	leader := r.leader()
	if wantLeader && leader >= 0 {
		return leader
	}
	for {
		if i := r.rng.IntN(len(r.cluster.Nodes)); i != leader || len(r.cluster.Nodes) == 1 {
			return i
		}
	}
}

// waitFor polls ok every 50ms and reports whether it became true within d.
func waitFor(d time.Duration, ok func() bool) bool {
	return poll.Poller{Interval: 50 * time.Millisecond, Timeout: d}.Wait(ok)
}

// healthy reports whether every node knows a leader, is a voter registered at its current address,
// and has caught up. If a node were still a learner, the next fault could cause permanent loss of
// quorum.
func (r *round) healthy() bool {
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

// injectFaults injects faults one at a time until the duration elapses or a violation occurs. It
// leaves a recovery to the next round if that would destroy the evidence of other faults.
func (r *round) injectFaults(ctx context.Context, duration time.Duration, queue *faultQueue) {
	onlyRecoveries := true
	for deadline := time.Now().Add(duration); time.Now().Before(deadline) && ctx.Err() == nil && !r.failed(); {
		if queue.head.newEpoch && !onlyRecoveries || queue.head.forks && len(r.injections) > 0 || r.epoch().forked {
			return
		}
		onlyRecoveries = queue.head.newEpoch
		time.Sleep(r.randomDuration(r.config.FaultInterval))
		r.injectFault(queue.pop())
	}
}

func (r *round) randomDuration(d time.Duration) time.Duration {
	return time.Duration(r.rng.Int64N(int64(d) + 1))
}

// injectFault starts a fault, reverts it after a random time and waits for the cluster to recover.
func (r *round) injectFault(f fault) {
	s := injection{fault: f.name, from: now()}
	undo, err := f.inject(r)
	if err != nil {
		r.violationf("inject %s: %v", f.name, err)
		return
	}
	if undo == nil {
		return
	}
	r.logSchedule("%s", f.name)
	time.Sleep(r.config.FaultDuration/6 + r.randomDuration(r.config.FaultDuration*5/6))
	if err := undo(); err != nil {
		r.violationf("revert %s: %v", f.name, err)
	}
	s.to = now()
	r.mu.Lock()
	r.injections = append(r.injections, s)
	r.mu.Unlock()
	r.logSchedule("end of %s", f.name)
	r.recoverCluster(f)
	r.logSchedule("recovered from %s", f.name)
}

// logSchedule appends a timestamped line to schedule.log in the run's directory.
func (r *round) logSchedule(format string, args ...any) {
	f, err := os.OpenFile(filepath.Join(r.testbed.dir, "schedule.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	_, _ = fmt.Fprintf(f, "%s "+format+"\n", append([]any{time.Now().UTC().Format("15:04:05.000")}, args...)...)
}

// recoverCluster restarts stopped nodes, replaces corrupt ones and waits until the cluster is
// healthy. An exit or failed restart that the fault does not allow is a violation.
func (r *round) recoverCluster(f fault) {
	var restarted []int
	for i, n := range r.cluster.Nodes {
		if n.PID() != 0 {
			continue
		}
		if !f.mayExit && !r.corrupted[i] {
			r.violationf("%s: %s exited unexpectedly:\n%s", f.name, n.Name, n.LogTail())
			return
		}
		if err := r.start(i); err != nil {
			r.violationf("%s: %v", f.name, err)
			return
		}
		restarted = append(restarted, i)
	}
	// Wait only after starting all nodes, because a node needs a quorum to become ready.
	for _, i := range restarted {
		switch err := r.awaitReady(i); {
		case err == nil && f.mayExit:
			continue
		case err == nil: // a successful restart shows that corruption did not cause the exit
			r.violationf("%s: %s exited unexpectedly although its data is intact", f.name, r.node(i).Name)
			return
		case !f.mayCorrupt && !r.corrupted[i]:
			r.violationf("%s: %v", f.name, err)
			return
		}
		if !r.replaceCorrupt(f, i) {
			return
		}
	}
	healthy := func() bool {
		for _, i := range restarted { // some corruption is detected only during log compaction
			if (f.mayCorrupt || r.corrupted[i]) && r.node(i).PID() == 0 && !r.replaceCorrupt(f, i) {
				return true
			}
		}
		return r.healthy()
	}
	if !waitFor(recoveryTimeout, healthy) {
		r.violationf("cluster is still unhealthy %v after %s: %s", recoveryTimeout, f.name, r.describeNodes())
	}
}

func (r *round) replaceCorrupt(f fault, i int) bool {
	if f.mayCorrupt {
		r.countEffect(f.name + ": corruption detected")
	} else {
		r.countEffect("corruption detected during a later fault")
	}
	r.archiveLog(i)
	err := r.replace(i)
	if err != nil {
		r.violationf("%s: %s could not be replaced: %v", f.name, r.node(i).Name, err)
	}
	return err == nil
}

// describeNodes formats the status of each node for a failure message.
func (r *round) describeNodes() string {
	var all []string
	for _, n := range r.cluster.Nodes {
		s, err := r.status(n)
		all = append(all, fmt.Sprintf("%s (pid %d): leader %q index %d sessions %d healthy %v %v", n.Name, n.PID(), s.GetLeaderId(),
			s.GetStamp().GetIndex(), s.GetSessions(), s.GetHealthy(), err))
	}
	return strings.Join(all, "; ")
}

// quiesce stops the clients, waits for the nodes to converge and checks for resource leaks. It
// returns the final log index.
func (r *round) quiesce() (index uint64) {
	for _, c := range r.clients {
		c.sendCommand("stop")
		_ = c.in.Close()
	}
	for _, c := range r.clients {
		select {
		case <-c.done:
		case <-time.After(recoveryTimeout):
			r.violationf("client %s did not exit", c.name)
			_ = c.cmd.Process.Kill()
			<-c.done
		}
	}
	if !waitFor(recoveryTimeout, func() bool { index = r.convergedIndex(); return index > 0 }) {
		r.violationf("nodes did not converge within %v of the last fault: %s", recoveryTimeout, r.describeNodes())
	}
	for i, n := range r.cluster.Nodes {
		u := r.usageOf(n)
		if growth := u.leakSince(r.baseline[i]); growth != "" {
			r.violationf("%s has %s after all clients exited", n.Name, growth)
		}
		r.growth.goroutines = max(r.growth.goroutines, u.goroutines-r.baseline[i].goroutines)
		r.growth.files = max(r.growth.files, u.files-r.baseline[i].files)
	}
	return index
}

// convergedIndex returns the common applied index, or 0 if the indexes differ or sessions remain.
// Different state hashes at the same index are a violation.
func (r *round) convergedIndex() uint64 {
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
			r.violationf("state hash mismatch at index %d between %s and %s", s.GetStamp().GetIndex(), s.GetNodeId(), first.GetNodeId())
		}
	}
	return first.GetStamp().GetIndex()
}

// stop terminates the clients, the nodes and the register server.
func (r *round) stop() {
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
	if r.regions != nil {
		r.regions.Close()
	}
	if r.registers != nil {
		_ = r.registers.server.Close()
	}
}

// saveArtifacts copies the data and logs of a failed round before clean deletes them.
func (r *round) saveArtifacts() {
	saved := r.config.Dir + ".failed"
	if err := run("cp", "-r", r.config.Dir, saved); err == nil {
		fmt.Fprintf(r.config.Out, "data and logs saved to %s\n", saved)
	}
}

// clean deletes the round's data and logs.
func (r *round) clean() {
	if r.cluster == nil {
		return
	}
	for i, n := range r.cluster.Nodes {
		if r.testbed.supports(capDisks) {
			r.testbed.removeDisk(i)
		}
		_ = wipe(n.Dir)
		_ = os.RemoveAll(r.copyOf(i))
		_ = wipe(filepath.Dir(n.LogFile))
	}
}
