package audit

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

func auditDir(n *devcluster.Node) string { return filepath.Join(n.Dir, "audit") }

func verifyArgs(nodes ...*devcluster.Node) []string {
	args := []string{"audit", "verify"}
	for _, n := range nodes {
		args = append(args, auditDir(n), "--public-key", filepath.Join(n.Dir, "audit.pub"))
	}
	return args
}

// workload acquires and releases distinct locks, and remembers what it was granted.
type workload struct {
	*cluster
	workers sync.WaitGroup
	stopped atomic.Bool
	started atomic.Int64
	mu      sync.Mutex
	grants  map[int64]string
}

func (w *workload) work() {
	for !w.stopped.Load() {
		name := fmt.Sprintf("payments/%d", w.started.Add(1))
		h, err := w.billing.Lock(name).Acquire(w.ctx)
		if err != nil {
			w.t.Errorf("acquire %s: %v", name, err)
			return
		}
		w.mu.Lock()
		w.grants[h.Token()] = name
		w.mu.Unlock()
		h.Release(w.ctx)
	}
}

func (w *workload) advance(grants int64) {
	target := w.started.Load() + grants
	w.eventually("more grants", func() bool { return w.started.Load() >= target })
}

func (w *workload) stop() {
	w.stopped.Store(true)
	w.workers.Wait()
}

func (c *cluster) leader() *devcluster.Node {
	var i int
	c.eventually("a leader", func() bool {
		i = slices.IndexFunc(c.Nodes, func(n *devcluster.Node) bool { return c.hasMetric(n, "holdfast_leader 1") })
		return i >= 0
	})
	return c.Nodes[i]
}

// HF-17.3, HF-17.4
func TestNoGapsAcrossCrashesAndFailover(t *testing.T) {
	c := startCluster(t, 3, "--snapshot-bytes=32768", "--trailing=8", "--audit-max-size-mib=32")
	w := &workload{cluster: c, grants: map[int64]string{}}
	for range 4 {
		w.workers.Go(w.work)
	}
	defer w.stop()
	var lagging *devcluster.Node
	for range 2 {
		w.advance(200)
		lagging = c.leader()
		lagging.Kill()
		w.advance(600) // the others compact their logs
		c.restart(lagging)
		w.advance(200)
		c.killAll()
		c.restart(c.Nodes...)
	}
	w.advance(50)
	w.stop()

	exported := filepath.Join(t.TempDir(), "checkpoints.jsonl")
	check(t, os.WriteFile(exported, []byte(c.run(0, "audit", "checkpoint")), 0o600))
	verifyAll := append(verifyArgs(c.Nodes...), "--checkpoints", exported)
	wantMatches(t, c.run(0, verifyAll...), `no tampering found\n$`)
	wantMatches(t, c.run(1, verifyArgs(lagging)...), `gap: no directory has the locks records of entries \d+-\d+`)
	c.run(0, append(verifyArgs(lagging), "--allow-gaps")...)
	listed := c.run(0, "audit", "list", "locks", "--result=granted", "--limit=1000000", "--output=json")
	if got, want := strings.Count(listed, `"granted"`), len(grantsIn(t, auditDir(c.Nodes[0]))); got != want {
		t.Errorf("listed %d grants, but the files have %d", got, want)
	}

	c.Stop(c.ctx)
	recorded := map[int64]string{}
	for _, n := range c.Nodes {
		maps.Copy(recorded, grantsIn(t, auditDir(n)))
	}
	if !maps.Equal(recorded, w.grants) {
		t.Errorf("the %d recorded grants differ from the %d that the client received", len(recorded), len(w.grants))
	}

	const file = "admin-0000000000000001.jsonl"
	first, _, _ := strings.Cut(readFiles(t, auditDir(lagging), file), "\n")
	check(t, os.Truncate(filepath.Join(auditDir(lagging), file), int64(len(first)+1)))
	wantMatches(t, c.run(1, verifyAll...), `FAILED: .*`+file+`:1: .* truncated`)
}

// HF-17.1, HF-17.2, HF-17.7
func TestActionsAndDenialsAreAttributed(t *testing.T) {
	c := startCluster(t, 3)
	h, err := c.billing.Lock("payments/1").Acquire(c.ctx)
	check(t, err)
	c.run(0, "revoke", "grant", h.Ref().String(), "--reason=stuck")
	c.run(0, "cluster", "transfer")
	c.run(64, "cluster", "transfer", "absent")
	c.run(0, "cluster", "remove", c.Nodes[2].Name, "--yes")
	c.runAs(c.token, 77, "acquire", "payroll")
	c.runAs(c.token, 77, "audit", "list")
	c.runAs("forged-credential", 77, "ls")

	wantMatches(t, c.run(0, "audit", "list"),
		`system:admin +policy.set +done .*"added"`,
		`system:admin +token.create +done .*"billing"`,
		`system:admin +lock.revoke +done +default +payments/1 X +token:billing .*"stuck"`,
		`system:admin +leader.transfer +done .*\n.* leader.transfer +started`,
		`system:admin +leader.transfer +failed .*absent`,
		`system:admin +member.remove +done .*\n.* cluster.membership .*\n.* member.remove +started`)
	// HF-17.7
	wantMatches(t, c.run(0, "audit", "list", "--target=ROLE "), `\ATIME.*\n.* policy.set +done .* role \S+.*\n\z`)
	wantMatches(t, c.run(0, "audit", "list", "denials", "--since=1h"),
		`token:billing +lock.acquire +permission_denied +default +payroll`,
		`token:billing +request +permission_denied .*ListAuditRecords from=127.0.0.1`,
		`- +request +unauthenticated .*ListLocks from=127.0.0.1`)

	c.Stop(c.ctx)
	c.run(0, verifyArgs(c.Nodes...)...)
	for _, secret := range []string{c.token, c.Credentials.AdminToken, "forged-credential"} {
		if strings.Contains(readFiles(t, auditDir(c.Nodes[0]), "*"), secret) {
			t.Error("the audit log contains a credential")
		}
	}
}
