package members

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
)

// HF-26.4, HF-26.5, HF-26.7: all nodes have the same arguments, and volumes outlive their nodes.
func TestScaleOutScaleInAndWipedVolume(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 5, "--rejoin", "--autopilot-cleanup-after", "3s")
	c.start(c.nodes[:3]...)
	verify := c.startLoad()
	c.start(c.nodes[3:]...)
	c.awaitMembers("n0 n1 n2 n3 n4")

	c.nodes[4].stop(syscall.SIGTERM)
	c.nodes[3].stop(syscall.SIGTERM)
	c.awaitMembers("n0 n1 n2")
	c.awaitOutput("audit list", 0, "member.promote", "member.demote", "member.remove")

	c.nodes[0].stop(syscall.SIGKILL)
	check(t, os.RemoveAll(c.nodes[0].dir))
	c.start(c.nodes[0])
	c.awaitMembers("n0 n1 n2")

	for _, n := range c.nodes[3:] {
		n.runToExit() // it learns of its removal
	}
	c.start(c.nodes[3:]...)
	c.awaitMembers("n0 n1 n2 n3 n4")
	if kept, _ := filepath.Glob(filepath.Join(c.nodes[3].dir, "replaced-for-*", "raft.db")); len(kept) != 1 {
		t.Errorf("logs of the removed node: got %v, want one", kept)
	}
	verify()
}

// HF-26.2, HF-26.3: each machine dies as soon as the replacement of the previous one is ready.
func TestEveryNodeIsReplacedInTurn(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 6, "--autopilot-cleanup-after", "3s")
	for i, n := range c.nodes {
		n.args = append(n.args, "--zone", string("abc"[i%3]))
	}
	c.start(c.nodes[:3]...)
	verify := c.startLoad()
	c.start(c.nodes[5])
	c.awaitMembers("n0 n1 n2 n5:learner")
	for i := range 2 {
		c.nodes[i].stop(syscall.SIGKILL)
		c.start(c.nodes[i+3])
	}
	c.eventually("one voter per zone", func() bool {
		members := c.members() // n5 may have stood in for another zone, and may now lead
		return members == "n2 n3 n4 n5:learner" || members == "n2:learner n3 n4 n5"
	})
	c.nodes[2].stop(syscall.SIGKILL)
	c.awaitMembers("n3 n4 n5")
	verify()
}

// HF-26.4, HF-26.6
func TestSevenVotersSurviveThreeFailures(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 7, 8)
	c.start(c.nodes[:7]...)
	verify := c.startLoad()
	for _, n := range c.nodes[:3] {
		n.stop(syscall.SIGKILL)
	}
	c.awaitOutput("cluster remove n3 --yes", 64, "would lose quorum")
	c.start(c.nodes[7], c.nodes[1], c.nodes[2])
	c.awaitMembers("n0:learner n1 n2 n3 n4 n5 n6 n7")

	c.start(c.nodes[0]) // the demoted voter returns as a spare
	c.nodes[7].stop(syscall.SIGKILL)
	c.awaitMembers("n0 n1 n2 n3 n4 n5 n6 n7:learner")
	verify()
}

// HF-26.1, HF-26.5
func TestGatewayComesAndGoes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 4)
	gateway := c.nodes[3]
	gateway.args = []string{"--gateway"}
	c.start(c.nodes...)
	c.awaitOutput("cluster status", 0, " gateway ")
	held, err := c.newClient(gateway.url(0)).Lock("a").Acquire(t.Context())
	check(t, err)
	gateway.stop(syscall.SIGKILL)
	c.awaitMembers("n0 n1 n2")
	gateway.runToExit()
	c.start(gateway)
	c.awaitMembers("n0 n1 n2 n3:learner")
	check(t, held.Release(t.Context()))
}

// HF-26.9
func TestDoctor(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 3)
	expiring, err := c.CA.IssueNode(pki.Request{Name: "n1", Validity: 72 * time.Hour})
	check(t, err)
	tlsDir := t.TempDir()
	check(t, expiring.Save(tlsDir))
	c.nodes[1].args = append(c.nodes[1].args, "--tls-dir", tlsDir)
	for i, n := range c.nodes {
		n.args = append(n.args, "--zone", string("aab"[i]))
	}
	c.start(c.nodes...)
	c.awaitOutput("cluster doctor", 1, "the loss of zone a", "the certificate of n1-", "ok        quorum, members, peers")
	c.eventually("every member to report on its disk", func() bool {
		reports := 0
		for _, m := range c.status().GetMembers() {
			if m.GetHealth().GetDiskAvailableBytes() > 0 && m.GetHealth().GetDiskWriteLatency().AsDuration() > 0 {
				reports++
			}
		}
		return reports == 3
	})
	created, _ := c.run(c.AdminToken, "auth", "token", "create", "nobody")
	if out, code := c.run(tokenPattern.FindString(created), "cluster", "doctor"); code != 77 || !strings.Contains(out, "monitor action") {
		t.Errorf("without the monitor action: got exit code %d and %q, want 77", code, out)
	}
	c.nodes[2].stop(syscall.SIGKILL)
	c.awaitOutput("cluster doctor", 1, "one more failure stops the cluster", "voter n2-")
	c.nodes[1].stop(syscall.SIGKILL)
	c.awaitOutput("cluster doctor --output json", 69, `"severity":"critical","check":"quorum","problem":"the cluster cannot commit`)
}

// tokenPattern matches a line without spaces.
var tokenPattern = regexp.MustCompile(`(?m)^\S+$`)
