package raftnode

import (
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
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// Files of a data directory.
const (
	nodeFile    = "node.json"
	lockFile    = "LOCK"
	damageFile  = "DAMAGED"
	logFile     = "raft.db"
	journalFile = "journal"

	nodeFormat = 2 // 1 had no journal
)

// identity is node.json.
type identity struct {
	Format    int    `json:"format"`
	NodeID    string `json:"node_id"`
	ClusterID string `json:"cluster_id,omitempty"`
	// Arrival is how the node comes to its cluster, empty once it is there.
	Arrival arrival `json:"arrival,omitempty"`
	// Founders is the first Raft configuration, if this node is one of several that founded the cluster.
	Founders []Founder `json:"founders,omitempty"`
	// Started is set once the log exists, so that a lost log is not taken for a new node.
	Started bool `json:"started,omitempty"`
	// Removed is set when the node has left its cluster for good.
	Removed bool `json:"removed,omitempty"`
	// Checksum is the CRC-32C of the rest: a mark that the disk has lost must not be missed.
	Checksum string `json:"crc32c"`
}

// Founder is a voter in the first Raft configuration of a cluster.
type Founder struct {
	ID      string `json:"node_id"`
	Address string `json:"peer_address"`
}

type arrival string

const (
	// founding is a node that founds its cluster, alone or with others, until its log has begun. Nobody else may begin one: a node that
	// joins has the id of a cluster too, and no log at first.
	founding arrival = "founding"
	// joining is a node that has joined a cluster, until it knows that it was added: until then it may ask for that.
	joining arrival = "joining"
)

func (id identity) checksum() string {
	id.Checksum = ""
	b, _ := json.Marshal(id) // of such fields it always can
	return fmt.Sprintf("%08x", crc32.Checksum(b, castagnoli))
}

// Dir is a data directory, locked for this process. The node's identity lives in it: a directory
// that was wiped is a new node, which cannot be mistaken for one that has voted.
type Dir struct {
	path string
	lock *os.File
	id   identity
}

// OpenDir locks a data directory and reads its identity; an empty or missing one becomes a new
// node. It refuses a directory that is damaged, in use, or written by a newer version.
func OpenDir(path string) (*Dir, error) { return OpenNamedDir(path, "") }

// OpenNamedDir is like OpenDir, but the ID of a new node starts with name.
func OpenNamedDir(path, name string) (*Dir, error) {
	fail := func(f StartFailure, what string, err error) (*Dir, error) {
		return nil, &StartError{Failure: f, Dir: path, What: what, Err: err}
	}
	if err := makeDir(path); err != nil {
		return fail(BadDirectory, "cannot be made", err)
	}
	if err := checkOurs(path); err != nil {
		return nil, err
	}
	lock, holder, err := lockDir(path)
	if holder != "" {
		return fail(DirectoryInUse, "is in use by another process ("+holder+")", nil)
	}
	if err != nil {
		return fail(BadDirectory, "cannot be locked", err)
	}
	d := &Dir{path: path, lock: lock}
	if err := d.load(name); err != nil {
		_ = d.Close()
		return nil, err
	}
	return d, nil
}

// checkOurs refuses to make a new node out of what is left of an old one, or beside the files of something else,
// which may have a LOCK too. What file systems and tools keep everywhere, and a start that was cut short, do not
// count.
func checkOurs(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return &StartError{Failure: BadDirectory, Dir: path, What: "cannot be read", Err: err}
	}
	var wrong *StartError
	for _, e := range entries {
		switch name := e.Name(); {
		case name == nodeFile, name == damageFile:
			return nil
		case name == logFile, name == journalFile, name == snapshotDir:
			wrong = &StartError{Failure: Damaged, Dir: path, What: "has data but has lost its " + nodeFile}
		case name == lockFile, name == nodeFile+tmpSuffix, name == "lost+found", strings.HasPrefix(name, "."):
		case wrong == nil:
			wrong = &StartError{Failure: NotOurs, Dir: path,
				What: fmt.Sprintf("is used for something else: it has %q in it", name)}
		}
	}
	if wrong == nil {
		return nil
	}
	return wrong
}

func (d *Dir) load(name string) error {
	reason, err := os.ReadFile(d.file(damageFile))
	if err == nil {
		err = errors.New(strings.TrimSpace(string(reason)))
	}
	if !errors.Is(err, fs.ErrNotExist) { // a mark that cannot be read is one, too
		return &StartError{Failure: Damaged, Dir: d.path, What: "is marked as damaged", Err: err}
	}
	b, err := os.ReadFile(d.file(nodeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return d.create(name)
	}
	if err != nil {
		return &StartError{Failure: BadDirectory, Dir: d.path, What: "cannot be read", Err: err}
	}
	if err := json.Unmarshal(b, &d.id); err != nil {
		return &StartError{Failure: Damaged, Dir: d.path, What: "has a " + nodeFile + " that cannot be read", Err: err}
	}
	if d.id.Format > nodeFormat {
		return &StartError{Failure: UnknownFormat, Dir: d.path,
			What: fmt.Sprintf("has format %d; this version knows %d", d.id.Format, nodeFormat)}
	}
	if d.id.Checksum != d.id.checksum() {
		return &StartError{Failure: Damaged, Dir: d.path, What: "has a " + nodeFile + " whose checksum is wrong"}
	}
	if d.id.Removed {
		return &StartError{Failure: Removed, Dir: d.path, What: "belongs to a node that was removed from its cluster"}
	}
	return d.checkLog()
}

// checkLog refuses a directory that has lost its log.
func (d *Dir) checkLog() error {
	if !d.id.Started {
		return nil
	}
	for _, file := range []string{logFile, journalFile}[:d.id.Format] { // format 1 had no journal
		if _, err := os.Stat(d.file(file)); errors.Is(err, fs.ErrNotExist) {
			return &StartError{Failure: Damaged, Dir: d.path, What: "has lost its log (" + file + ")"}
		}
	}
	return nil
}

func (d *Dir) create(name string) error {
	d.id = identity{Format: nodeFormat, NodeID: newNodeID(name)}
	return d.save()
}

// save replaces node.json, durably.
func (d *Dir) save() error {
	d.id.Checksum = d.id.checksum()
	b, err := json.MarshalIndent(d.id, "", "  ")
	if err == nil {
		err = writeFile(d.path, nodeFile, append(b, '\n'))
	}
	if err != nil {
		return &StartError{Failure: BadDirectory, Dir: d.path, What: "cannot be written", Err: err}
	}
	return nil
}

// Path of the directory.
func (d *Dir) Path() string { return d.path }

// NodeID is the id of the node whose directory it is.
func (d *Dir) NodeID() string { return d.id.NodeID }

// ClusterID is the cluster the node belongs to, empty if none yet.
func (d *Dir) ClusterID() string { return d.id.ClusterID }

// Bootstrap makes up a new cluster for a node that has none. It does nothing if it has one.
func (d *Dir) Bootstrap() error { return d.Found(NewClusterID(), nil) }

// NewClusterID returns a random cluster ID.
func NewClusterID() string { return "c-" + randomID(8) }

// Found durably records that this node is one of the founders of a cluster; nil means the only one.
// Open then writes the first log entry, so all founders must pass identical arguments. It does
// nothing if the node has a cluster.
func (d *Dir) Found(clusterID string, founders []Founder) error {
	if d.id.ClusterID != "" {
		return nil
	}
	d.id.ClusterID, d.id.Arrival, d.id.Founders = clusterID, founding, founders
	return d.save()
}

// Join notes the cluster that the node joins. It is called before the node asks a member to add it.
func (d *Dir) Join(clusterID string) error {
	if d.id.ClusterID == clusterID {
		return nil
	}
	if d.id.ClusterID != "" {
		return &StartError{Failure: ForeignCluster, Dir: d.path,
			What: fmt.Sprintf("belongs to cluster %s, not to %s", d.id.ClusterID, clusterID)}
	}
	d.id.ClusterID, d.id.Arrival = clusterID, joining
	return d.save()
}

// YetToJoin tells whether the node has noted a cluster to join, and has never run in it.
func (d *Dir) YetToJoin() bool { return d.id.Arrival == joining && !d.id.Started }

// started notes that the log exists, in the present format, and has begun if the node founds its cluster.
func (d *Dir) started() error {
	if d.id.Started && d.id.Format == nodeFormat {
		return nil
	}
	d.id.Started, d.id.Format = true, nodeFormat
	if d.id.Arrival == founding {
		d.id.Arrival = ""
	}
	return d.save()
}

// added notes that the cluster has the node for a member.
func (d *Dir) added() error {
	was := d.id.Arrival
	if was == "" {
		return nil
	}
	d.id.Arrival = ""
	err := d.save()
	if err != nil {
		d.id.Arrival = was // so that it is tried again
	}
	return err
}

// removed notes that the node has left its cluster for good.
func (d *Dir) removed() error {
	d.id.Removed = true
	return d.save()
}

// Close gives the directory free. A node that was opened on it closes it.
func (d *Dir) Close() error { return d.lock.Close() }

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }

// markDamaged makes the directory refuse to start again. It does what it can: the disk may be the
// very thing that failed.
func (d *Dir) markDamaged(reason error) error {
	content := []byte(reason.Error() + "\n")
	if err := writeFile(d.path, damageFile, content); err != nil {
		// A disk that syncs nothing does not sync the mark either. It has to be there all the same when the
		// process is started again: what it would read then is what the memory has, not the disk.
		return os.WriteFile(d.file(damageFile), content, 0o600)
	}
	return nil
}

// makeDir makes a directory that is still there after a power failure.
func makeDir(path string) error {
	if _, err := os.Stat(path); err == nil {
		return os.MkdirAll(path, 0o700) // an error if it is a file
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// lockDir takes the lock of a directory, or tells who has it.
func lockDir(path string) (lock *os.File, holder string, err error) {
	f, err := os.OpenFile(filepath.Join(path, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, "", err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		pid, _ := os.ReadFile(f.Name())
		_ = f.Close()
		return nil, "process " + strings.TrimSpace(string(pid)), nil
	}
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		_, err = fmt.Fprintln(f, os.Getpid())
	}
	if err != nil {
		_ = f.Close()
		return nil, "", err
	}
	return f, "", nil
}

// writeFile replaces a file such that after a crash either the old or the new one is there.
func writeFile(dir, name string, content []byte) error {
	tmp := filepath.Join(dir, name+tmpSuffix)
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		failpoint.Reach("before-rename")
		err = os.Rename(tmp, filepath.Join(dir, name))
	}
	if err != nil {
		return err
	}
	failpoint.Reach("after-rename")
	return syncDir(dir)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = f.Sync()
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

func randomID(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
