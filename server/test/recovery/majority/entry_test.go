package majority

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// faultyEnv is the environment of a process that panics on the entry from sendEntry. Other processes apply
// that entry, like a version without the bug.
func faultyEnv(t *testing.T) []string {
	return append(os.Environ(), failpoint.DirEnv+"="+t.TempDir(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
}

func (c cluster) sendEntry(n *devcluster.Node, owner string) (*v1.AcquireResponse, error) {
	return c.locks(n).Acquire(bounded(c.t), &v1.AcquireRequest{Namespace: "tenant", Name: "confidential", Owner: owner})
}

// shell runs a command line that must succeed or fail as given, and returns its output.
func shell(t *testing.T, wantSuccess bool, line string) string {
	t.Helper()
	cmd := exec.CommandContext(bounded(t), "sh", "-c", line)
	cmd.Env = faultyEnv(t)
	out, err := cmd.CombinedOutput()
	if (err == nil) != wantSuccess || strings.Contains(string(out), "goroutine ") {
		t.Fatalf("%s: got %v, want success: %t\n%s", line, err, wantSuccess, out)
	}
	return string(out)
}

func find(t *testing.T, pattern, text string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("%s does not match:\n%s", pattern, text)
	}
	return match[1]
}

// fatalError waits until n has exited, and returns the last lines of its log, which it clears.
func fatalError(t *testing.T, n *devcluster.Node) string {
	t.Helper()
	eventually(t, n.Name+" exits", func() bool { return n.PID() == 0 })
	log, err := os.ReadFile(n.LogFile)
	check(t, err)
	check(t, os.Remove(n.LogFile))
	return find(t, `(?m)^(error: .*\nhint: .*)$`, string(log))
}

// HF-23.8: the command in the fatal error works as it is, and only once.
func TestFatalErrorPrintsTheRecovery(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{failpoint.PanicInTable, failpoint.PanicInConsumer} {
		t.Run(owner, func(t *testing.T) {
			t.Parallel()
			key := filepath.Join(t.TempDir(), "the node's key")
			line, _ := encryption.GenerateKey()
			encryptiontest.WriteKeys(t, key, line)
			c := newCluster(t, devcluster.Config{Nodes: 1, Env: faultyEnv(t), ServerArgs: []string{"--encryption-key", key}}).start()
			n := c.Nodes[0]
			before := c.acquire(n, "held", 0)
			_, _ = c.sendEntry(n, owner) // a consumer may respond before the panic
			fatal := fatalError(t, n)
			expectText(t, fatal, "cannot be applied: "+owner, `1 acquire in namespace "tenant"`)
			check(t, n.Start())
			if again := fatalError(t, n); again != fatal || strings.Contains(fatal, "confidential") {
				t.Fatalf("got these errors, want the same one twice, without the lock name:\n%s\n%s", fatal, again)
			}

			command := find(t, `(holdfast cluster recover .*)`, fatal)
			expectText(t, shell(t, true, command+" --dry-run"), "grace period: 1m30s")
			expectText(t, shell(t, true, command+" --grace 0s"), `1 acquire in namespace "tenant"`, "need a grace period of 1m30s")
			expectText(t, shell(t, false, command), "already covers", "has just been recovered")
			c.startNode(n)
			c.expectBlocker(n, "held", v1.BlockerKind_BLOCKER_KIND_TOMBSTONE)
			if after := c.acquire(n, "free", 0); after.GetGrant().GetToken() <= before.GetGrant().GetToken()+1 {
				t.Errorf("got %v after %v, want a token above that of the discarded acquire", after, before)
			}
		})
	}
}

// HF-23.8, HF-24.7: a cluster has applied, acknowledged and archived an entry on which the recovery fails.
func TestRecoveryDiscardsAcknowledgedEntries(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	c := newCluster(t, devcluster.Config{Nodes: 1, ServerArgs: []string{"--backup-url", store}}).start()
	n := c.Nodes[0]
	eventually(t, "there is a base backup", func() bool { return c.status(n).GetBackup().GetArchivedIndex() > 0 })
	shell(t, true, "holdfast freeze payroll --reason audit --endpoints "+n.ClientURL)
	_, err := c.sendEntry(n, failpoint.PanicInTable)
	check(t, err)
	discarded := c.acquire(n, "discarded", 0)
	last := c.status(n).GetStamp().GetIndex()
	eventually(t, "the entries are archived", func() bool { return c.status(n).GetBackup().GetArchivedIndex() >= last })
	c.kill()

	files, command := encryptiontest.HashFiles(t, n.Dir), "holdfast cluster recover --dir "+n.Dir
	index, err := strconv.ParseUint(find(t, `cannot be applied.*\nhint: .* --before-index (\d+)`, shell(t, false, command)), 10, 64)
	check(t, err)
	expectText(t, shell(t, false, fmt.Sprint(command, " --before-index ", index+1)), fmt.Sprint("--before-index ", index))
	expectText(t, shell(t, false, command+" --before-index 1"), "already covers")
	if !maps.Equal(files, encryptiontest.HashFiles(t, n.Dir)) {
		t.Error("a failed recovery has changed the directory")
	}
	restore := "holdfast backup restore " + store + " --dir " + t.TempDir()
	expectText(t, shell(t, false, restore), "cannot be applied", fmt.Sprint("hint: --to-index ", index-1))
	shell(t, true, fmt.Sprint(restore, " --to-index ", index-1))

	mustRefuse(t, "ends at index", n.Dir, "--before-index=1000000")
	tooLow := fmt.Sprint(command, " --before-index ", indexOfFreeze(t, n.Dir))
	expectText(t, shell(t, false, tooLow), `administrative changes: 1 freeze in namespace "default"`, "--discard-changes")
	expectText(t, shell(t, true, tooLow+" --discard-changes --to "+t.TempDir()), "lost change:  1 freeze")

	var report struct {
		FirstToken   int64 `json:",string"`
		GraceSeconds float64
	}
	check(t, json.Unmarshal([]byte(shell(t, true, fmt.Sprint(command, " -o json --before-index ", index))), &report))
	if report.GraceSeconds != 6*60 || report.FirstToken <= discarded.GetGrant().GetToken() {
		t.Errorf("got %+v, want the TTL of %v plus the longest lock delay, and higher tokens", report, discarded)
	}
	c.startNode(n)
	c.expectBlocker(n, "discarded", v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD)
	c.expectBlocker(n, "payroll", v1.BlockerKind_BLOCKER_KIND_FREEZE)
}

func indexOfFreeze(t *testing.T, dir string) string {
	return find(t, `(\d+)\.\d+ Freeze`, shell(t, true, "holdfast debug dump-log "+dir))
}

// HF-23.8, HF-25.6
func TestPromotionFailsOnTheEntry(t *testing.T) {
	t.Parallel()
	primary := newCluster(t, devcluster.Config{Nodes: 1}).start()
	c := newCluster(t, devcluster.Config{Nodes: 1, Env: faultyEnv(t), ServerArgs: []string{"--standby"}})
	standby := c.Nodes[0]
	standby.JoinAt(primary.Nodes[0].PeerAddr)
	c.startNode(standby)
	_, err := primary.sendEntry(primary.Nodes[0], failpoint.PanicInTable)
	check(t, err)
	command := find(t, `(holdfast cluster recover .*)`, fatalError(t, standby))
	primary.kill()

	check(t, standby.Start()) // without a leader, it applies nothing
	promote := "holdfast standby promote --endpoints " + standby.ClientURL
	eventually(t, "the standby responds", func() bool {
		return exec.CommandContext(bounded(t), binary, append(strings.Fields(promote)[1:], "--dry-run")...).Run() == nil
	})
	expectText(t, shell(t, false, promote), "was not promoted", command)
	standby.Kill()
	shell(t, true, command+" --grace 0s")
	c.startNode(standby)
	if res := c.acquire(standby, "a", 0); res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		t.Errorf("got %v, want a grant", res)
	}
}
