// Package datadir manages a node's data directory: its lock and identity, the classification of
// storage errors, and the fail-stop policy for a disk that fails or hangs.
package datadir

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// File names within a data directory.
const (
	NodeFile         = "node.json"     // node ID, cluster ID and lifecycle flags
	LockFile         = "LOCK"          // held with flock; contains the PID
	CorruptionMarker = "DAMAGED"       // prevents a restart; contains the reason
	SupersededMarker = "SUPERSEDED"    // prevents a restart after a recovery elsewhere; contains the evidence
	YieldedMarker    = "YIELDED"       // prevents a restart after the node has found a quorum; contains the evidence
	ProvisionalFile  = "PROVISIONAL"   // see Dir.Provisional
	ReplicatedMarker = "REPLICATED"    // see Dir.WasReplicated
	ProgressFile     = "progress.json" // how far this node and the other members have got; see package rollback
	RollbackFile     = "ROLLBACK"      // what a rollback has cost this node, and the findings about it
	DatabaseFile     = "raft.db"       // bbolt: log, term and vote
	WALFile          = "raft.wal"      // write-ahead log: the newest entries
	KeysetFile       = "keyset.json"   // wrapped data keys, if the directory is encrypted
	SnapshotDir      = "snapshots"     // name chosen by hashicorp/raft
)

// NodeKeysFile has the TLS keys of the members, and the revoked ones.
const NodeKeysFile = "node-keys.json"

const nodeFormat = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// identity is the content of node.json.
type identity struct {
	Format    int    `json:"format"`
	NodeID    string `json:"node_id"`
	ClusterID string `json:"cluster_id,omitempty"`
	// Epoch and RecoveryID complete the Incarnation.
	Epoch      uint32 `json:"epoch,omitempty"`
	RecoveryID string `json:"recovery_id,omitempty"`
	// Phase records an unfinished bootstrap or join. It is empty afterwards.
	Phase phase `json:"phase,omitempty"`
	// InitialMembers is the first Raft configuration, if this node bootstrapped with others.
	InitialMembers []InitialMember `json:"initial_members,omitempty"`
	// Started is set once the log exists, so that a node that lost its log is not mistaken for a
	// new one.
	Started bool `json:"started,omitempty"`
	// Removed is set when the node has been removed from its cluster.
	Removed bool `json:"removed,omitempty"`
	// Encrypted is set if the log and the snapshots are encrypted with the keys in KeysetFile.
	Encrypted bool `json:"encrypted,omitempty"`
	// Checksum is the CRC-32C of the other fields.
	Checksum string `json:"crc32c"`
}

// InitialMember is a voter in the first Raft configuration of a cluster.
type InitialMember struct {
	ID      string `json:"node_id"`
	Address string `json:"peer_address"`
}

type phase string

const (
	// phaseBootstrapping lasts until the first log entry is written. Only a node in this phase may
	// write that entry. An empty log is not sufficient, since a joining node has one too.
	phaseBootstrapping phase = "bootstrapping"
	// phaseJoining lasts until a committed configuration includes the node. Only a node in this
	// phase may ask to be added; otherwise a removed node would add itself back.
	phaseJoining phase = "joining"
)

func (id identity) checksum() string {
	id.Checksum = ""
	b, _ := json.Marshal(id) // cannot fail for these field types
	return fmt.Sprintf("%08x", crc32.Checksum(b, castagnoli))
}

// Dir is a data directory locked by this process. The node ID is stored only in the directory, so a
// wiped node gets a new ID and cannot vote twice in one term. Methods that update node.json must
// not be called concurrently.
type Dir struct {
	path string
	lock *os.File
	id   identity
	keys *encryption.Keyring // nil if the directory is not encrypted

	keyLocation string      // see KeyLocation
	provisional atomic.Bool // ProvisionalFile exists

	closeMu sync.Mutex // held while the keyset is saved
	closed  bool
}

// Options configures OpenWith.
type Options struct {
	// Name is the prefix of a new node's ID (default: "n").
	Name string
	// Kind is the kind of a new node (default: Regular).
	Kind Kind
	// Key encrypts a new directory, and is required to open an encrypted one.
	Key encryption.KeySource
}

// Open locks a data directory and reads its identity. An empty or missing directory becomes a new
// node. Open returns a *StartError if the directory is corrupt, in use or has a newer format.
func Open(path string) (*Dir, error) { return OpenWith(context.Background(), path, Options{}) }

// OpenWith is like Open, with options. If the key does not fit the directory, it returns a
// *StartError without modifying any file (HF-18.3).
func OpenWith(ctx context.Context, path string, opts Options) (*Dir, error) {
	lock, err := acquire(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{path: path, lock: lock}
	if err := d.load(ctx, opts); err != nil {
		_ = d.Close()
		return nil, err
	}
	if err := writePID(lock); err != nil {
		_ = d.Close()
		return nil, &StartError{Failure: Inaccessible, Dir: path, Problem: "cannot be locked", Err: err}
	}
	return d, nil
}

// acquire creates and locks a directory, and finishes an Install that was interrupted after its commit.
func acquire(path string) (*os.File, error) {
	fail := func(f StartFailure, problem string, err error) (*os.File, error) {
		return nil, &StartError{Failure: f, Dir: path, Problem: problem, Err: err}
	}
	if err := makeDir(path); err != nil {
		return fail(Inaccessible, "cannot be created", err)
	}
	if err := checkContents(path); err != nil {
		return nil, err
	}
	lock, holder, err := lockDir(path)
	if holder != "" {
		return fail(InUse, "is in use by another process ("+holder+")", nil)
	}
	if err != nil {
		return fail(Inaccessible, "cannot be locked", err)
	}
	if err := (&Dir{path: path}).finishInstall(); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return lock, nil
}

// checkContents rejects a directory that has other files but no node.json. It runs before locking,
// because another program may also use a file named LOCK. Hidden files, lost+found and the
// leftovers of an interrupted first start are ignored.
func checkContents(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return &StartError{Failure: Inaccessible, Dir: path, Problem: "cannot be read", Err: err}
	}
	var problem *StartError
	for _, e := range entries {
		switch name := e.Name(); {
		case name == NodeFile, name == CorruptionMarker, name == stageComplete, name == stageMoving:
			return nil
		case name == DatabaseFile, name == WALFile, name == SnapshotDir:
			problem = &StartError{Failure: Corrupt, Dir: path, Problem: "has data but is missing its " + NodeFile}
		case name == LockFile, name == NodeFile+fsutil.TempSuffix, name == "lost+found", strings.HasPrefix(name, "."):
		case name == KeysetFile, name == KeysetFile+fsutil.TempSuffix:
		case problem == nil:
			problem = &StartError{Failure: ForeignFiles, Dir: path,
				Problem: fmt.Sprintf("is not a Holdfast data directory: it contains %q", name)}
		}
	}
	if problem == nil {
		return nil
	}
	return problem
}

func (d *Dir) load(ctx context.Context, opts Options) error {
	d.keyLocation = opts.Key.Location
	d.provisional.Store(d.has(ProvisionalFile))
	reason, err := os.ReadFile(d.file(CorruptionMarker))
	if err == nil {
		err = errors.New(strings.TrimSpace(string(reason)))
	}
	if !errors.Is(err, fs.ErrNotExist) { // an unreadable marker still counts
		return &StartError{Failure: Corrupt, Dir: d.path, Problem: "is marked as corrupt", Err: err}
	}
	if !d.has(NodeFile) {
		return d.create(ctx, opts)
	}
	if err := cmp.Or(d.readIdentity(), d.checkNotDisplaced()); err != nil {
		return err
	}
	if d.id.Removed {
		// A node that rejoins keeps these files, so it must not start or stop encrypting either (HF-18.4).
		if d.id.Encrypted != opts.Key.Enabled() {
			if err := d.openKeys(ctx, opts.Key); err != nil {
				return err
			}
		}
		return &StartError{Failure: Removed, Dir: d.path, Problem: "belongs to a node that was removed from its cluster"}
	}
	if err := d.checkLog(); err != nil {
		return err
	}
	return d.openKeys(ctx, opts.Key)
}

// readIdentity reads and verifies node.json.
func (d *Dir) readIdentity() error {
	b, err := os.ReadFile(d.file(NodeFile))
	if err != nil {
		return &StartError{Failure: Inaccessible, Dir: d.path, Problem: "cannot be read", Err: err}
	}
	if err := json.Unmarshal(b, &d.id); err != nil {
		return &StartError{Failure: Corrupt, Dir: d.path, Problem: "has a " + NodeFile + " that cannot be read", Err: err}
	}
	if d.id.Format != 0 && d.id.Format != nodeFormat {
		return &StartError{Failure: UnsupportedFormat, Dir: d.path,
			Problem: fmt.Sprintf("has format %d, but this version supports only format %d", d.id.Format, nodeFormat)}
	}
	if d.id.Checksum != d.id.checksum() {
		return &StartError{Failure: Corrupt, Dir: d.path, Problem: "has a " + NodeFile + " with a checksum mismatch"}
	}
	return nil
}

// checkLog rejects a directory whose log files have disappeared or been emptied.
func (d *Dir) checkLog() error {
	if !d.id.Started {
		return nil
	}
	for _, file := range []string{DatabaseFile, WALFile} {
		if IsMissingOrEmpty(d.file(file)) {
			return &StartError{Failure: Corrupt, Dir: d.path, Problem: "is missing its log (" + file + ")"}
		}
	}
	return nil
}

// IsMissingOrEmpty reports whether a log file has no content. bbolt would write a new database into an empty file.
func IsMissingOrEmpty(path string) bool {
	info, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0
}

func (d *Dir) create(ctx context.Context, opts Options) error {
	if d.has(stageWriting) { // a new cluster here would grant held locks without a grace period
		return &StartError{Failure: InstallAborted, Dir: d.path, Problem: "is the target of a restore or recovery that did not finish"}
	}
	d.id = identity{Format: nodeFormat, NodeID: newNodeID(opts.Name) + opts.Kind.suffix()}
	if opts.Key.Enabled() {
		return d.createKeys(ctx, opts.Key)
	}
	return d.save()
}

// save durably replaces node.json.
func (d *Dir) save() error {
	d.id.Checksum = d.id.checksum()
	b, err := json.MarshalIndent(d.id, "", "  ")
	if err == nil {
		err = fsutil.WriteFileAtomic(d.path, NodeFile, append(b, '\n'))
	}
	if err != nil {
		return &StartError{Failure: Inaccessible, Dir: d.path, Problem: "cannot be written", Err: err}
	}
	return nil
}

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// NodeID returns the ID of the node.
func (d *Dir) NodeID() string { return d.id.NodeID }

// ClusterID returns the ID of the node's cluster, or "" before it bootstraps or joins one.
func (d *Dir) ClusterID() string { return d.id.ClusterID }

// InitialMembers returns the members passed to BootstrapWith. Callers must not modify them.
func (d *Dir) InitialMembers() []InitialMember { return d.id.InitialMembers }

// Bootstrapping reports whether the node still has to write its cluster's first log entry.
func (d *Dir) Bootstrapping() bool { return d.id.Phase == phaseBootstrapping }

// Joining reports whether Join has been called but MarkAdded has not.
func (d *Dir) Joining() bool { return d.id.Phase == phaseJoining }

// Bootstrap creates a single-node cluster. It does nothing if the node already has a cluster.
func (d *Dir) Bootstrap() error { return d.BootstrapWith(NewClusterID(), nil) }

// NewClusterID returns a random cluster ID.
func NewClusterID() string { return "c-" + randomID(8) }

// BootstrapWith durably records that this node is an initial member of a cluster; nil means the
// only one. raftnode.Open then writes the first log entry, so all initial members must pass
// identical arguments. It does nothing if the node already has a cluster.
func (d *Dir) BootstrapWith(clusterID string, initial []InitialMember) error {
	if d.id.ClusterID != "" {
		return nil
	}
	d.id.ClusterID, d.id.Phase, d.id.InitialMembers = clusterID, phaseBootstrapping, initial
	return d.save()
}

// JoinPending reports whether Join has been called but the node has never started.
func (d *Dir) JoinPending() bool { return d.id.Phase == phaseJoining && !d.id.Started }

// MarkStarted records that the log exists, which also completes a bootstrap.
func (d *Dir) MarkStarted() error {
	if d.id.Started {
		return nil
	}
	d.id.Started = true
	if d.id.Phase == phaseBootstrapping {
		d.id.Phase = ""
	}
	return d.save()
}

// MarkAdded records that a committed configuration includes the node.
func (d *Dir) MarkAdded() error {
	previous := d.id.Phase
	if previous == "" {
		return nil
	}
	d.id.Phase = ""
	err := d.save()
	if err != nil {
		d.id.Phase = previous // the next call retries the write
	}
	return err
}

// MarkRemoved records that the node was removed. The directory cannot be opened again.
func (d *Dir) MarkRemoved() error {
	d.id.Removed = true
	return d.save()
}

// Close unlocks the directory.
func (d *Dir) Close() error {
	d.closeMu.Lock()
	defer d.closeMu.Unlock()
	d.closed = true
	return d.lock.Close()
}

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

// markCorrupt writes the marker that prevents the node from restarting.
func (d *Dir) markCorrupt(reason error) error {
	content := []byte(reason.Error() + "\n")
	if err := fsutil.WriteFileAtomic(d.path, CorruptionMarker, content); err != nil {
		// The disk may be failing every sync. An unsynced marker still blocks a restart, which
		// would otherwise trust data that exists only in the page cache.
		return os.WriteFile(d.file(CorruptionMarker), content, 0o600)
	}
	return nil
}

func randomID(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// newNodeID returns the node's name, a dash and a random suffix. The name is thereby replicated with
// the Raft configuration and known while the node is down, and a wiped node still gets a new ID.
func newNodeID(name string) string { return cmp.Or(name, "n") + "-" + randomID(8) }
