package serve

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const findingsGauge = "holdfast_rollback_findings"

// withoutStore leaves the members as the only source of evidence.
func withoutStore(w *ward) {
	for _, n := range w.nodes {
		n.Backup = config.Backup{}
	}
}

// inWard runs a test in virtual time.
func inWard(t *testing.T, size int, test func(w *ward)) {
	InBubble(t, func(t *testing.T) {
		test(startWard(t, size, func(w *ward) {
			withoutStore(w)
			withoutTLS(w)
		}))
	})
}

// copyDir returns a copy of a node's data directory, as a volume snapshot would make it.
func (w *ward) copyDir(i int) string {
	synctest.Wait()
	dir := memdir.New(w.t)
	w.must(os.CopyFS(dir, os.DirFS(w.nodes[i].Dir)))
	return dir
}

// tryLock returns the outcome of a try-lock at a node, or OUTCOME_UNSPECIFIED if the call fails.
func (w *ward) tryLock(i int, name string) v1.Outcome {
	var resp v1.AcquireResponse
	out, status := w.post(i, wardToken, "LockService/Acquire", fmt.Sprintf(`{"name":%q,"ttl":"600s","nonce":%q}`, name, rand.Text()))
	if status == http.StatusOK {
		w.must(protojson.Unmarshal(out, &resp))
	}
	return resp.GetOutcome()
}

func (w *ward) wantLock(i int, name string, want v1.Outcome) {
	w.t.Helper()
	if got := w.tryLock(i, name); got != want {
		w.t.Fatalf("lock %s at n%d: got %v, want %v", name, i, got, want)
	}
}

func (w *ward) wantFindings(want ...bool) {
	w.t.Helper()
	for i, n := range w.nodes {
		if got := w.gauge(i, findingsGauge) > 0; got != want[i] {
			w.t.Fatalf("findings of n%d: got %v, want any: %t", i, n.server.node.Rollback().Findings(), want[i])
		}
	}
}

func (w *ward) wantStopped(n *wardNode, reason string) {
	w.t.Helper()
	select {
	case <-n.server.Done():
	case <-time.After(10 * time.Second):
		w.t.Fatalf("%s is still running", n.Name)
	}
	if err := n.server.Wait(); err == nil || !strings.Contains(err.Error(), reason) {
		w.t.Fatalf("%s stopped with %v, want %q", n.Name, err, reason)
	}
}

// revertFollower makes n1 lose entries, and returns when it has caught up again.
func revertFollower(w *ward) {
	old := w.copyDir(1)
	w.openSessions(3)
	w.settle()
	w.restart(1, func(c *Config) { c.Dir = old })
	w.settle()
}

// HF-10.11: only n0 and the lost part of n1's disk have the grant.
func TestRevertedNodeDoesNotElectALeaderThatLacksAGrant(t *testing.T) {
	inWard(t, 3, func(w *ward) {
		old := w.copyDir(1)
		w.openSessions(3)
		w.settle()
		w.nodes[2].server.Kill()
		w.wantLock(0, "job", v1.Outcome_OUTCOME_GRANTED)
		w.nodes[0].server.Kill()
		w.restart(1, func(c *Config) { c.Dir = old })
		w.start(w.nodes[2])
		for range 2 { // the evidence outlasts restarts on both sides
			w.settle()
			w.wantLock(2, "job", v1.Outcome_OUTCOME_UNSPECIFIED)
			if reason := w.nodes[1].server.notReadyReason(); !strings.Contains(reason, "may have lost acknowledged entries") {
				w.t.Fatalf("n1 is not ready because of %q", reason)
			}
			w.restart(1, func(*Config) {})
			w.restart(2, func(*Config) {})
		}
		w.start(w.nodes[0])
		w.settle()
		w.wantLock(2, "job", v1.Outcome_OUTCOME_HELD)
		w.wantFindings(false, true, false)

		w.nodes[0].server.Kill() // n1 has caught up, so it votes again
		w.settle()
		w.wantLock(2, "other", v1.Outcome_OUTCOME_GRANTED)
	})
}

// startGrown returns a cluster of three, and a copy of n0's directory from when it was alone.
func startGrown(t *testing.T) (w *ward, alone string) {
	w = startWard(t, 1, withoutStore)
	alone = w.copyDir(0)
	key, err := os.ReadFile(w.nodes[0].EncryptionKey.Location)
	w.must(err)
	for range 2 {
		n := w.addNode(string(key))
		withoutStore(w)
		w.start(n)
	}
	w.settle()
	w.wantLock(0, "job", v1.Outcome_OUTCOME_GRANTED)
	w.settle()
	return w, alone
}

// HF-10.11: the copy says that n0 is the only voter.
func TestNodeRevertedToBeforeItHadPeersCatchesUp(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w, alone := startGrown(t)
		w.nodes[0].server.Kill()
		w.settle()
		w.restart(0, func(c *Config) { c.Dir, c.BootstrapWait = alone, 100*time.Millisecond })
		if got := w.tryLock(0, "job"); got == v1.Outcome_OUTCOME_GRANTED {
			t.Fatal("the lock was granted again")
		}
		w.settle()
		w.wantLock(0, "job", v1.Outcome_OUTCOME_HELD)
		w.wantFindings(true, false, false)
	})
}

// HF-10.11: no evidence exists while the others are down.
func TestNodeThatLedAloneAfterARevertStopsForGood(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w, alone := startGrown(t)
		for _, n := range w.nodes {
			n.server.Kill()
		}
		w.restart(0, func(c *Config) { c.Dir = alone })
		w.settle()
		w.start(w.nodes[1])
		w.start(w.nodes[2])
		w.wantStopped(w.nodes[0], "has led alone since")
		if s, err := StartInMemory(t.Context(), w.nodes[0].Config); err == nil {
			s.Kill()
			t.Fatal("n0 restarted")
		}
		w.settle()
		w.wantLock(1, "job", v1.Outcome_OUTCOME_HELD)
	})
}

// HF-10.11
func TestRestartsRaiseNoFindingAndNeedOnlyAMajority(t *testing.T) {
	inWard(t, 3, func(w *ward) {
		for down := range w.nodes {
			w.wantLock(down, fmt.Sprint("job/", down), v1.Outcome_OUTCOME_GRANTED)
			for _, n := range w.nodes {
				n.server.Kill()
			}
			for _, n := range slices.Delete(slices.Clone(w.nodes), down, down+1) {
				w.start(n)
			}
			w.settle()
			w.wantLock((down+1)%3, fmt.Sprint("job/", down), v1.Outcome_OUTCOME_HELD)
			w.start(w.nodes[down])
			w.settle()
			w.wantFindings(false, false, false)
		}
	})
}

// HF-10.11: the node cannot tell a damaged last block from a write that it never acknowledged.
func TestOnlyVoterWithDamagedLastBlockStartsInGrace(t *testing.T) {
	inWard(t, 1, func(w *ward) {
		before, err := os.ReadFile(filepath.Join(w.nodes[0].Dir, datadir.WALFile))
		w.must(err)
		w.wantLock(0, "job", v1.Outcome_OUTCOME_GRANTED)
		crashed := w.copyDir(0)
		after, err := os.ReadFile(filepath.Join(crashed, datadir.WALFile))
		w.must(err)
		last := len(after) - 1
		for after[last] == before[last] {
			last--
		}
		after[last] ^= 1
		w.write(crashed, datadir.WALFile, string(after))
		w.restart(0, func(c *Config) { c.Dir, c.GracePeriod = crashed, time.Minute })
		w.settle()
		if w.tryLock(0, "job") == v1.Outcome_OUTCOME_GRANTED {
			w.t.Fatal("the lock was granted again")
		}
		w.wantFindings(true)
		time.Sleep(time.Minute)
		w.restart(0, func(*Config) {})
		w.settle()
		w.wantLock(0, "other", v1.Outcome_OUTCOME_GRANTED)
	})
}

// inAuditedWard is like inWard, but each node has its audit log outside its data directory.
func inAuditedWard(t *testing.T, size int, test func(w *ward)) {
	InBubble(t, func(t *testing.T) {
		test(startWard(t, size, func(w *ward) {
			withoutStore(w)
			withoutTLS(w)
			for _, n := range w.nodes {
				n.Audit = &config.Audit{Dir: memdir.New(t), MaxSizeMiB: 16, MaxAge: time.Hour}
			}
		}))
	})
}

// grantAndCheckpoint grants the lock "job", and makes every audit log write a checkpoint after it.
func (w *ward) grantAndCheckpoint() {
	w.openSessions(20) // more entries than a few restarts add
	w.wantLock(0, "job", v1.Outcome_OUTCOME_GRANTED)
	w.settle()
	for _, n := range w.nodes {
		w.must(n.server.audit.Load().Sync())
	}
}

// HF-10.11
func TestAuditLogStopsARevertedOnlyVoter(t *testing.T) {
	inAuditedWard(t, 1, func(w *ward) {
		old := w.copyDir(0)
		w.grantAndCheckpoint()
		n := w.nodes[0]
		n.server.Kill()
		n.Dir = old
		s, err := StartInMemory(w.t.Context(), n.Config)
		if err == nil {
			time.Sleep(10 * time.Second)
			s.Kill()
			err = s.Wait()
		}
		if want := "audit log: its last checkpoint"; err == nil || !strings.Contains(err.Error(), want) {
			w.t.Fatalf("the node stopped with %v, want %q", err, want)
		}
	})
}

// HF-10.11
func TestAuditLogLetsNodesRestartAndCatchUp(t *testing.T) {
	inAuditedWard(t, 3, func(w *ward) {
		old := w.copyDir(1)
		w.grantAndCheckpoint()
		for _, n := range w.nodes {
			n.server.Kill()
		}
		w.nodes[1].Dir = old
		for _, n := range w.nodes {
			w.start(n)
		}
		w.settle()
		w.wantLock(1, "job", v1.Outcome_OUTCOME_HELD)
		w.wantFindings(false, true, false)
		w.nodes[0].server.Kill() // n1 votes again
		w.settle()
		w.wantLock(1, "other", v1.Outcome_OUTCOME_GRANTED)
	})
}

// HF-10.11: the checkpoint stays ahead of the log for several restarts.
func TestAuditLogDoesNotStopANodeThatLostTheEndOfItsLog(t *testing.T) {
	inAuditedWard(t, 1, func(w *ward) {
		crashed := w.copyDir(0)
		w.grantAndCheckpoint()
		w.nodes[0].server.Kill()
		checkpoint := w.nodes[0].server.audit.Load().Index()
		wal, err := os.ReadFile(filepath.Join(crashed, datadir.WALFile))
		w.must(err)
		wal[len(bytes.TrimRight(wal, "\x00"))-1] ^= 1
		w.write(crashed, datadir.WALFile, string(wal))
		for i := range 3 {
			w.restart(0, func(c *Config) { c.Dir = crashed })
			w.settle()
			node := w.nodes[0].server.node
			if applied := node.AppliedIndex(); applied >= checkpoint {
				w.t.Fatalf("the log has reached index %d, want less than %d", applied, checkpoint)
			}
			if got := w.nodes[0].server.notReadyReason(); got != "" {
				w.t.Fatalf("start %d: the node is not ready because of %q", i, got)
			}
			w.wantFindings(i == 0)
			_, err := node.Rollback().Clear()
			w.must(err)
		}
	})
}

// HF-10.12: the directory that was left behind has its own address in its configuration, so only the other
// members know where the node runs now.
func TestDirectoryLeftBehindByAMoveDoesNotDisplaceTheNode(t *testing.T) {
	inWard(t, 3, func(w *ward) {
		w.nodes[1].server.Kill()
		left := &wardNode{Config: w.nodes[1].Config}
		left.Dir = w.copyDir(1)
		w.restart(1, func(c *Config) { c.ClientAddr, c.PeerAddr = "127.0.0.1:7101", "127.0.0.1:8101" })
		w.settle()
		w.start(left)
		w.wantStopped(left, "is already running at 127.0.0.1:8101")
		w.nodes[2].server.Kill()
		w.settle()
		w.wantLock(1, "job", v1.Outcome_OUTCOME_GRANTED)
	})
}

// HF-10.12: the copy cannot reach its original, and is reached only by the others.
func TestNodeStopsWhenACopyHasTakenOver(t *testing.T) {
	inWard(t, 3, func(w *ward) {
		clone := &wardNode{Config: w.nodes[1].Config}
		clone.Dir, clone.ClientAddr, clone.PeerAddr = w.copyDir(1), "127.0.0.1:7101", "127.0.0.1:8101"
		clone.Network = avoiding{&w.network, w.nodes[1].PeerAddr}
		w.start(clone)
		w.wantStopped(w.nodes[1], "has seen a copy of this node take over at 127.0.0.1:8101")
		w.nodes[2].server.Kill()
		w.settle()
		w.wantLock(0, "job", v1.Outcome_OUTCOME_GRANTED)
	})
}

// avoiding is a network in which one address cannot be dialed.
type avoiding struct {
	*memnet.Network
	address string
}

func (a avoiding) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if address == a.address {
		return nil, syscall.EHOSTUNREACH
	}
	return a.Network.DialContext(ctx, network, address)
}

// HF-10.13
func TestRollbackIsReportedUntilItIsCleared(t *testing.T) {
	inWard(t, 3, func(w *ward) {
		revertFollower(w)
		w.restart(1, func(*Config) {})
		w.settle()
		w.wantFindings(false, true, false)
		w.want("critical rollback: n1 found a rollback")

		w.nodes[2].server.Kill()
		var resp v1.ClearRollbackResponse
		w.must(protojson.Unmarshal(w.call(wardToken, "ClusterService/ClearRollback", "{}"), &resp))
		if resp.GetCleared() != 1 || !slices.Equal(resp.GetFailedNodeIds(), []string{w.nodes[2].server.NodeID()}) {
			w.t.Errorf("got %v, want one finding, and n2 as failed", &resp)
		}
		w.start(w.nodes[2])
		w.restart(1, func(*Config) {})
		w.settle()
		w.wantFindings(false, false, false)
		w.want("ok rollback")

		revertFollower(w)
		w.wantFindings(false, true, false)
	})
}
