package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// Incarnation identifies one Raft log of a cluster. Every recovery starts a new one, and nodes communicate
// only within theirs (HF-23.6). The zero value means no cluster.
type Incarnation struct {
	ClusterID string
	// Epoch is 0 until the first recovery.
	Epoch uint32
	// RecoveryID is random, and empty in epoch 0. It separates simultaneous recoveries that chose one epoch.
	RecoveryID string
}

// NewIncarnation returns the incarnation that a recovery starts. The recovery derives its token offset from
// the same random number, so that the later of two incarnations in one epoch does not start with a lower token.
func NewIncarnation(clusterID string, epoch, random uint32) Incarnation {
	return Incarnation{ClusterID: clusterID, Epoch: epoch, RecoveryID: fmt.Sprintf("%08x", random)}
}

// String returns the form that peers exchange: the cluster ID in epoch 0, and otherwise, for example,
// "c-1a2b/31687200/9f3c01de".
func (in Incarnation) String() string {
	if in.Epoch == 0 {
		return in.ClusterID
	}
	return fmt.Sprintf("%s/%d/%s", in.ClusterID, in.Epoch, in.RecoveryID)
}

// ParseIncarnation is the inverse of String. It treats any other text as a cluster ID.
func ParseIncarnation(s string) Incarnation {
	if parts := strings.Split(s, "/"); len(parts) == 3 {
		if epoch, err := strconv.ParseUint(parts[1], 10, 32); err == nil && epoch > 0 {
			return Incarnation{ClusterID: parts[0], Epoch: uint32(epoch), RecoveryID: parts[2]}
		}
	}
	return Incarnation{ClusterID: s}
}

// Supersedes reports whether in is a later incarnation of the same cluster. RecoveryID breaks ties.
func (in Incarnation) Supersedes(other Incarnation) bool {
	return in.ClusterID == other.ClusterID &&
		cmp.Or(cmp.Compare(in.Epoch, other.Epoch), cmp.Compare(in.RecoveryID, other.RecoveryID)) > 0
}

// Incarnation returns the node's incarnation, which never changes once the node has a cluster.
func (d *Dir) Incarnation() Incarnation {
	return Incarnation{ClusterID: d.id.ClusterID, Epoch: d.id.Epoch, RecoveryID: d.id.RecoveryID}
}

// Join is JoinIncarnation for an incarnation in the form that peers exchange.
func (d *Dir) Join(incarnation string) error { return d.JoinIncarnation(ParseIncarnation(incarnation)) }

// JoinIncarnation durably records the cluster to join. Call it before asking a member to add the node.
func (d *Dir) JoinIncarnation(in Incarnation) error { return d.enter(in, phaseJoining) }

// BootstrapIncarnation durably records that this node is the only voter of a recovered cluster.
func (d *Dir) BootstrapIncarnation(in Incarnation) error { return d.enter(in, phaseBootstrapping) }

func (d *Dir) enter(in Incarnation, p phase) error {
	if d.Incarnation() == in {
		return nil
	}
	if d.id.ClusterID != "" {
		return &StartError{Failure: WrongCluster, Dir: d.path,
			Problem: fmt.Sprintf("belongs to cluster %s, not to %s", d.Incarnation(), in)}
	}
	d.id.ClusterID, d.id.Epoch, d.id.RecoveryID, d.id.Phase = in.ClusterID, in.Epoch, in.RecoveryID, p
	return d.save()
}

// MarkSuperseded records that the cluster was recovered without this node, so that it cannot restart and
// serve old state (HF-23.6). It returns the *StartError with which the node must stop, even if the marker
// cannot be written. It is safe for concurrent use, and writes nothing after Close.
func (d *Dir) MarkSuperseded(evidence string) error {
	return d.markDisplaced(SupersededMarker, evidence)
}

// MarkYielded is like MarkSuperseded for a node that started a cluster of its own, and has found a quorum
// that it must not displace (HF-10.9, HF-23.9).
func (d *Dir) MarkYielded(evidence string) error { return d.markDisplaced(YieldedMarker, evidence) }

func (d *Dir) markDisplaced(marker, evidence string) error {
	d.closeMu.Lock()
	defer d.closeMu.Unlock()
	var err error
	if !d.closed && !d.has(marker) {
		err = fsutil.WriteFileAtomic(d.path, marker, []byte(evidence+"\n"))
	}
	return d.displacedError(marker, errors.Join(errors.New(evidence), err))
}

func (d *Dir) checkNotDisplaced() error {
	for _, marker := range []string{YieldedMarker, SupersededMarker} {
		if evidence, err := os.ReadFile(d.file(marker)); !errors.Is(err, fs.ErrNotExist) {
			return d.displacedError(marker, cmp.Or(err, errors.New(strings.TrimSpace(string(evidence)))))
		}
	}
	return nil
}

func (d *Dir) displacedError(marker string, evidence error) error {
	if marker == YieldedMarker {
		return &StartError{Failure: Yielded, Dir: d.path, Problem: "would start a second cluster beside one that has a quorum", Err: evidence}
	}
	return &StartError{Failure: Superseded, Dir: d.path, Problem: "is obsolete, because its cluster was recovered without it", Err: evidence}
}

// Provisional reports whether the node comes from a restore or recovery that must not displace a quorum, and
// no other regular node has joined it yet (HF-23.9). It is safe for concurrent use.
func (d *Dir) Provisional() bool { return d.provisional.Load() }

// MarkProvisional durably makes a new directory provisional.
func (d *Dir) MarkProvisional() error {
	d.provisional.Store(true)
	return fsutil.WriteFileAtomic(d.path, ProvisionalFile, []byte(provisionalText+time.Now().UTC().Format(time.RFC3339)+"\n"))
}

const (
	provisionalText = "No other node has joined this one since its restore or recovery at "
	// maxUnusedAge is the time within which a provisional node must start to serve.
	maxUnusedAge = time.Hour
)

// CheckFresh returns a *StartError if a provisional directory is too old for its first start (HF-23.9). It is
// then probably left over from a repeated recovery, and its cluster has continued without it.
func (d *Dir) CheckFresh() error {
	text, err := os.ReadFile(d.file(ProvisionalFile))
	if err != nil {
		return err
	}
	made, err := time.Parse(time.RFC3339, strings.TrimSpace(strings.TrimPrefix(string(text), provisionalText)))
	if err == nil && time.Since(made).Abs() <= maxUnusedAge {
		return nil
	}
	return &StartError{Failure: Unused, Dir: d.path, Problem: "was restored or recovered more than an hour ago, and has never served", Err: err}
}

// Confirm durably ends the provisional state. It is safe for concurrent use, and writes nothing after Close.
func (d *Dir) Confirm() error {
	d.closeMu.Lock()
	defer d.closeMu.Unlock()
	if d.closed || !d.provisional.Load() {
		return nil
	}
	if err := os.Remove(d.file(ProvisionalFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.provisional.Store(false)
	return fsutil.SyncDir(d.path)
}

// WasReplicated reports whether the directory was recovered or restored from a cluster with several voters
// (HF-26.10). The marker outlasts a further recovery in the same directory.
func (d *Dir) WasReplicated() bool { return d.has(ReplicatedMarker) }

// MarkReplicated durably makes WasReplicated true.
func (d *Dir) MarkReplicated() error {
	const text = "This node comes from a cluster with several voters. To run it alone for good, delete this file and restart it.\n"
	return fsutil.WriteFileAtomic(d.path, ReplicatedMarker, []byte(text))
}
