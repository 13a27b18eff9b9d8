package crash

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var (
	rounds = flag.Int("rounds", 10, "number of times to kill a node")
	seed   = flag.Uint64("seed", 0, "seed for the kill schedule (default: current time)")
	keep   = flag.String("keep", "", "directory in which to keep data and logs")
)

const (
	nodes           = 3
	recoveryTimeout = hang.Limit // bounds every wait for a leader, a command or a restarted node

	// A run with at least minSamples kills is a benchmark, and enforces these limits.
	maxFailover    = 10 * time.Second
	maxFailoverP90 = 2 * time.Second // needs minSamples kills of one kind
	minSamples     = 100
)

// TestKillRounds repeatedly kills and restarts a random node under load.
func TestKillRounds(t *testing.T) {
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano())
	}
	t.Logf("%d rounds, -seed %d", *rounds, *seed)
	h := newHarness(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := h.load.start(ctx); err != nil {
		t.Fatal(err)
	}
	for i := range *rounds {
		if err := h.round(ctx, i); err != nil {
			t.Errorf("round %d: %v", i, err)
		}
		if violations := h.load.oracle.allViolations(); len(violations) > 0 || t.Failed() {
			cancel()
			break
		}
	}
	h.load.stopAndWait()
	if !t.Failed() && len(h.load.oracle.allViolations()) == 0 {
		if err := h.finish(ctx); err != nil {
			t.Error(err)
		}
	}
	for _, b := range h.load.oracle.allViolations() {
		t.Errorf("violation: %s", b)
	}
	h.report()
}

// harness holds the cluster, its workload and the measured recovery times.
type harness struct {
	t       *testing.T
	cluster *devcluster.Cluster
	load    *load
	random  *mathrand.Rand
	probe   *rawClient

	started          time.Time
	leaderRecovery   []time.Duration // from killing the leader to the next successful command
	followerRecovery []time.Duration
	catchUp          []time.Duration // from restarting a node until it has caught up
}

func newHarness(t *testing.T) *harness {
	dir := *keep
	if dir == "" {
		dir = t.TempDir()
	}
	port, err := devcluster.FreePorts(nodes)
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := devcluster.New(devcluster.Config{Binary: build(t), Dir: dir, Nodes: nodes, ClientPort: port,
		NodeArgs: func(i int) []string { return encryptionArgs(t, dir, i) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range cluster.Nodes {
			if t.Failed() {
				t.Logf("%s: log tail:\n%s", n.Name, n.LogTail())
			}
			n.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), recoveryTimeout)
	defer cancel()
	if err := cluster.Start(ctx); err != nil {
		t.Fatal(err)
	}
	h := &harness{t: t, cluster: cluster, load: newLoad(cluster.Endpoints()),
		random: mathrand.New(mathrand.NewPCG(*seed, 0)), started: time.Now()}
	h.probe = h.load.client(0)
	return h
}

// encryptionArgs gives every node but the last its own key, so that crashes hit both encrypted and
// unencrypted stores (HF-18.1). The keys are kept with the data.
func encryptionArgs(t *testing.T, dir string, node int) []string {
	if node == nodes-1 {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, fmt.Sprintf("n%d.key", node+1))
	line, _ := encryption.GenerateKey()
	encryptiontest.WriteKeys(t, path, line)
	return []string{"--encryption-key", path}
}

// build compiles the holdfast binary and returns its path.
func build(t *testing.T) string {
	if binary := testbinary.Prebuilt("holdfast"); binary != "" {
		return binary
	}
	binary := filepath.Join(t.TempDir(), "holdfast")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", binary,
		"github.com/holdfast-dev/holdfast/server/cmd/holdfast").CombinedOutput()
	if err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}

// round kills a node, waits for failover, restarts the node and checks that no long-lived grant was
// lost.
func (h *harness) round(ctx context.Context, i int) error {
	h.load.sleep(h.randomDelay())
	victim, isLeader, err := h.victim(ctx)
	if err != nil {
		return err
	}
	node := h.cluster.Nodes[victim]
	killed := time.Now()
	node.Kill()
	elapsed, err := h.awaitFailover(ctx, victim, killed, i)
	if err != nil {
		return fmt.Errorf("%s (leader: %v) was killed: %w", node.Name, isLeader, err)
	}
	if isLeader {
		h.leaderRecovery = append(h.leaderRecovery, elapsed)
	} else {
		h.followerRecovery = append(h.followerRecovery, elapsed)
	}
	uncontended, contended := h.load.oracle.count("own"), h.load.oracle.count("hot")
	h.load.sleep(h.randomDelay())
	if err := h.restart(ctx, victim); err != nil {
		return err
	}
	if err := h.awaitLoadProgress(uncontended, contended); err != nil {
		return err
	}
	for _, holder := range h.load.longHolders {
		if err := holder.verify(ctx); err != nil {
			return err
		}
	}
	return nil
}

// randomDelay returns the delay between two steps of a round.
func (h *harness) randomDelay() time.Duration {
	return time.Duration(h.random.IntN(400)) * time.Millisecond
}

// victim picks the leader half of the time, and otherwise a random node.
func (h *harness) victim(ctx context.Context) (index int, isLeader bool, err error) {
	leader, err := h.leader(ctx)
	if err != nil {
		return 0, false, err
	}
	if h.random.IntN(2) == 0 {
		return leader, true, nil
	}
	index = h.random.IntN(nodes)
	return index, index == leader, nil
}

// leader waits for a node to report itself as leader and returns its index.
func (h *harness) leader(ctx context.Context) (int, error) {
	deadline := time.Now().Add(recoveryTimeout)
	for time.Now().Before(deadline) {
		for i := range h.cluster.Nodes {
			if s, err := h.status(ctx, i); err == nil && s.GetLeaderId() != "" && s.GetLeaderId() == s.GetNodeId() {
				return i, nil
			}
		}
		h.load.sleep(10 * time.Millisecond)
	}
	return 0, fmt.Errorf("no leader within %v", recoveryTimeout)
}

func (h *harness) status(ctx context.Context, i int) (*v1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	return h.load.endpoints[i].cluster.GetStatus(ctx, &v1.GetStatusRequest{})
}

// awaitFailover probes the surviving nodes until an acquire succeeds and returns the time since the
// kill.
func (h *harness) awaitFailover(ctx context.Context, dead int, killed time.Time, round int) (time.Duration, error) {
	var last error
	for n := 0; time.Since(killed) < recoveryTimeout; n++ {
		if n%nodes == dead {
			continue
		}
		name := fmt.Sprintf("probe/%d/%d", round, n)
		// The timeout grows, so that a probe also succeeds on a slow machine.
		last = h.probeOnce(ctx, h.load.endpoints[n%nodes], name, max(250*time.Millisecond, time.Since(killed)/8))
		if last == nil {
			return time.Since(killed), nil
		}
		h.load.sleep(5 * time.Millisecond)
	}
	return 0, fmt.Errorf("no command succeeded within %v; last error: %w", recoveryTimeout, last)
}

// awaitLoadProgress waits until the uncontended and contended grant counts exceed the given values.
func (h *harness) awaitLoadProgress(uncontended, contended int) error {
	for deadline := time.Now().Add(recoveryTimeout); ; {
		if h.load.oracle.count("own") > uncontended && h.load.oracle.count("hot") > contended {
			return nil
		}
		if time.Now().After(deadline) || h.load.stopped() {
			return fmt.Errorf("workload stalled for %v after failover (%d uncontended, %d contended grants)",
				recoveryTimeout, uncontended, contended)
		}
		h.load.sleep(5 * time.Millisecond)
	}
}

// probeOnce acquires a lock with a 1s TTL and leaves it to expire.
func (h *harness) probeOnce(ctx context.Context, e *endpoint, name string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := e.locks.Acquire(ctx, &v1.AcquireRequest{
		Name: name, Ttl: durationpb.New(time.Second), Nonce: rand.Text(),
	})
	if err != nil {
		return err
	}
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return fmt.Errorf("%s: outcome %v", name, res.GetOutcome())
	}
	return nil
}

// restart starts a killed node and waits until it has caught up with the leader's earlier index.
func (h *harness) restart(ctx context.Context, victim int) error {
	leader, err := h.leader(ctx)
	if err != nil {
		return err
	}
	leaderStatus, err := h.status(ctx, leader)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := h.cluster.Nodes[victim].Start(); err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := h.cluster.Nodes[victim].WaitReady(limit); err != nil {
		return err
	}
	for limit.Err() == nil {
		s, err := h.status(ctx, victim)
		if err == nil && s.GetLeaderId() != "" && s.GetStamp().GetIndex() >= leaderStatus.GetStamp().GetIndex() {
			h.catchUp = append(h.catchUp, time.Since(start))
			return nil
		}
		h.load.sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("%s did not catch up within %v", h.cluster.Nodes[victim].Name, recoveryTimeout)
}

// finish releases the long-lived grants, checks that no locks remain and compares the replicas.
func (h *harness) finish(ctx context.Context) error {
	for _, holder := range h.load.longHolders {
		if err := holder.verify(ctx); err != nil {
			return err
		}
		if err := holder.release(ctx); err != nil {
			return err
		}
	}
	for _, prefix := range []string{"own", "hot", "kept"} {
		remaining, err := h.probe.list(ctx, prefix)
		if err != nil {
			return err
		}
		if len(remaining) > 0 {
			return fmt.Errorf("%d locks below %s remain after all grants were released", len(remaining), prefix)
		}
	}
	return h.compareHashes(ctx)
}

// compareHashes waits until all nodes are at the same index and compares their state hashes
// (HF-10.5).
func (h *harness) compareHashes(ctx context.Context) error {
	deadline := time.Now().Add(recoveryTimeout)
	for time.Now().Before(deadline) {
		seen := make(map[uint64][]string)
		for i := range h.cluster.Nodes {
			if s, err := h.status(ctx, i); err == nil {
				index := s.GetStamp().GetIndex()
				seen[index] = append(seen[index], s.GetStateHash())
			}
		}
		for index, hashes := range seen {
			if len(hashes) < nodes {
				continue
			}
			if len(slices.Compact(hashes)) > 1 {
				return fmt.Errorf("the state hashes at index %d differ: %v", index, hashes)
			}
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("nodes did not reach the same index within %v", recoveryTimeout)
}

const catchUpLabel = "killed node caught up"

// report logs the recovery times and enforces their limits.
func (h *harness) report() {
	var b strings.Builder
	fmt.Fprintf(&b, "%d rounds in %v, %d contended and %d uncontended grants, %d retries, seed %d\n",
		len(h.leaderRecovery)+len(h.followerRecovery), time.Since(h.started).Round(time.Second),
		h.load.oracle.count("hot"), h.load.oracle.count("own"), h.load.retries.Load(), *seed)
	for _, d := range []struct {
		name  string
		times []time.Duration
	}{
		{"recovery from leader crash", h.leaderRecovery},
		{"recovery from follower crash", h.followerRecovery},
		{catchUpLabel, h.catchUp},
	} {
		if len(d.times) == 0 {
			continue
		}
		slices.Sort(d.times)
		percentile := func(q int) time.Duration { return d.times[(len(d.times)-1)*q/100].Round(time.Millisecond) }
		if d.name != catchUpLabel && len(h.leaderRecovery)+len(h.followerRecovery) >= minSamples && percentile(100) > maxFailover {
			h.t.Errorf("%s: maximum exceeds %v", d.name, maxFailover)
		}
		if d.name != catchUpLabel && len(d.times) >= minSamples && percentile(90) > maxFailoverP90 {
			h.t.Errorf("%s: p90 exceeds %v", d.name, maxFailoverP90)
		}
		fmt.Fprintf(&b, "%-36s n=%-4d min %-6v median %-6v p90 %-6v p99 %-6v max %v\n", d.name, len(d.times),
			percentile(0), percentile(50), percentile(90), percentile(99), percentile(100))
	}
	h.t.Log("\n" + b.String())
}
