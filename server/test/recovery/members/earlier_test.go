package members

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// earlierBinary is the build of the commit from which a rolling upgrade must work.
const earlierBinary = "../../../../.cache/earlier/d6cac441/bin/holdfast"

// HF-10.7, HF-26.8
func TestRollingUpgradeFromEarlierBuild(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(earlierBinary); err != nil {
		t.Fatalf("%v: run `make earlier-build`", err)
	}
	for name, leaderFirst := range map[string]bool{"leader first": true, "leader last": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			upgradeFromEarlierBuild(t, leaderFirst)
		})
	}
}

func upgradeFromEarlierBuild(t *testing.T, leaderFirst bool) {
	// Followers keep enough of the log that a change of leader leaves no gap in the archive.
	store := t.TempDir()
	c := newCluster(t, 3, 3, "--backup-url", store, "--backup-archive-interval", "200ms", "--trailing", "100000")
	for _, n := range c.nodes {
		n.binary = earlierBinary
	}
	c.start(c.nodes...)
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	check(t, os.WriteFile(policy, []byte("audit: [{namespace: default}]"), 0o600))
	c.awaitOutput("policy apply --yes -f "+policy, 0)
	verifyLocks := c.startLoad()
	oldVersion := c.awaitStatus().GetSemanticsVersion()
	c.awaitArchive()
	indexBefore := c.awaitStatus().GetBackup().GetArchivedIndex()
	checkpoints := filepath.Join(t.TempDir(), "checkpoints.jsonl")
	check(t, os.WriteFile(checkpoints, []byte(c.output(earlierBinary, "audit checkpoint")), 0o600))

	// Whenever the builds are mixed, the leader keeps its role, and both builds write a snapshot and the archive.
	leader, order := c.nodes[0], slices.Clone(c.nodes)
	if !leaderFirst {
		slices.Reverse(order)
	}
	replace := func(n *node, build string) {
		n.restartAs(build)
		c.lead(leader)
		n.awaitSnapshot()
		c.awaitArchive()
		if got := c.awaitStatus().GetSemanticsVersion(); got != oldVersion {
			t.Fatalf("semantics version %d is active while a member supports only %d", got, oldVersion)
		}
	}
	c.lead(leader)
	replace(order[0], binary)
	replace(order[1], binary)

	// Before activation, the earlier build can take over again, and reads everything that this one has written.
	replace(order[1], earlierBinary)
	replace(order[0], earlierBinary)
	c.output(earlierBinary, "backup verify "+store)
	c.output(earlierBinary, "audit verify "+c.auditDirs())

	replace(order[0], binary)
	replace(order[1], binary)
	order[2].restartAs(binary)
	c.eventually("the new version to be active", func() bool { return c.status().GetSemanticsVersion() == current })
	order[2].awaitSnapshot()
	verifyLocks()
	c.awaitArchive()
	c.awaitMembers("n0 n1 n2")
	c.awaitHealthyButForStore()

	for _, n := range c.nodes {
		n.stop(syscall.SIGTERM)
	}
	var listing struct {
		Incarnations []struct{ Windows []json.RawMessage }
	}
	text := c.output(binary, "backup list -o json "+store)
	check(t, json.Unmarshal([]byte(text), &listing))
	if len(listing.Incarnations) != 1 || len(listing.Incarnations[0].Windows) != 1 {
		t.Errorf("the archive has a gap:\n%s", text)
	}
	c.output(binary, fmt.Sprintf("backup verify %s --to-index %d", store, indexBefore))
	c.output(binary, fmt.Sprintf("backup verify %s --base-index %d --rehearse", store, indexBefore))
	c.output(binary, "audit verify --checkpoints "+checkpoints+" "+c.auditDirs())

	// After activation, the earlier build refuses the directory without harming it.
	if current > oldVersion {
		leader.binary = earlierBinary
		leader.runToExit()
		if log := leader.log(); !strings.Contains(log[max(0, len(log)-1000):], "newer version") {
			t.Error("the earlier build did not report data from a newer version")
		}
		leader.binary = binary
		c.start(c.nodes...)
	}
}

// awaitStatus waits for a leader, and returns its status.
func (c *cluster) awaitStatus() (status *v1.GetStatusResponse) {
	c.t.Helper()
	c.eventually("a leader", func() bool {
		status = c.status()
		return status != nil
	})
	return status
}

// output runs the CLI of a build as the administrator. The command must succeed.
func (c *cluster) output(build, command string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(c.t.Context(), build, strings.Fields(command)...)
	cmd.Env = []string{"HOLDFAST_ENDPOINTS=" + strings.Join(c.endpoints(), ","), "HOLDFAST_CACERT=" + c.CAFile, "HOLDFAST_AUTH_TOKEN=" + c.AdminToken}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s %s: %v\n%s%s", build, command, err, out, &stderr)
	}
	return string(out)
}

// awaitHealthyButForStore waits until the doctor objects only to the backup store, which shares the nodes' file system,
// and to the speed of the disk.
func (c *cluster) awaitHealthyButForStore() {
	c.t.Helper()
	var report string
	defer func() { c.t.Log(report) }()
	finding := regexp.MustCompile(`(?m)^\w+ +\w+: .*`)
	c.eventually("the doctor to find no other problem", func() bool {
		report, _ = c.run(c.AdminToken, "cluster", "doctor")
		findings := finding.FindAllString(report, -1)
		return len(findings) > 0 && !slices.ContainsFunc(findings, func(f string) bool {
			return !strings.HasPrefix(f, "note") && !strings.Contains(f, "is on the same file system") &&
				!strings.Contains(f, "for a typical write")
		})
	})
}

func (c *cluster) auditDirs() (dirs string) {
	for _, n := range c.nodes {
		dirs += " " + filepath.Join(n.dir, "audit")
	}
	return dirs
}

// lead makes n the leader of three voters.
func (c *cluster) lead(n *node) {
	c.t.Helper()
	c.awaitMembers("n0 n1 n2")
	c.eventually(n.name+" to lead", func() bool {
		if strings.HasPrefix(c.status().GetLeaderId(), n.name+"-") {
			return true
		}
		c.run(c.AdminToken, "cluster", "transfer", n.name)
		return false
	})
}

// awaitArchive waits until the store has everything that is committed now.
func (c *cluster) awaitArchive() {
	c.t.Helper()
	var index uint64
	c.eventually("the archive to catch up", func() bool {
		status := c.status()
		if index == 0 {
			index = status.GetStamp().GetIndex()
		}
		return index > 0 && status.GetBackup().GetArchivedIndex() >= index
	})
}
