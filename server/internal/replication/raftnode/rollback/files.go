package rollback

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	fileFormat = 1
	// writeInterval bounds how far datadir.ProgressFile lags after a crash of the process, and syncInterval
	// after a power cut.
	writeInterval = 10 * time.Millisecond
	syncInterval  = time.Second
)

// progress is the content of datadir.ProgressFile. It is overwritten in place, off the path of requests. Any
// earlier version is true as well, so a stale or torn file costs evidence but accuses no node.
type progress struct {
	// Runs are the latest starts of this node, oldest first.
	Runs []run `json:"runs"`
	// Own is how far this node has got.
	Own mark `json:"own"`
	// TermStarts has the earliest committed entry that the node has seen of each of the latest terms.
	TermStarts []Position `json:"term_starts,omitempty"`
	// Members is how far other regular nodes have got, by node ID.
	Members map[string]record `json:"members,omitempty"`
}

// verdict is the content of datadir.RollbackFile, which is replaced atomically.
type verdict struct {
	// Loss and Owed are set until a leader has brought the node up to date.
	Loss loss `json:"loss,omitempty"`
	Owed mark `json:"owed,omitzero"`
	// GraceTerm, if not 0, makes a leader start the grace period, until a command of that term or a later one
	// is committed.
	GraceTerm uint64 `json:"grace_term,omitempty"`
	// Diverged is the reason why the node must not start again.
	Diverged string    `json:"diverged,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
}

// envelope is the first line of both files.
type envelope struct {
	Format int `json:"format"`
	// NodeID disowns a file that an earlier node has left in the directory.
	NodeID   string          `json:"node_id"`
	Checksum string          `json:"crc32c"`
	Content  json.RawMessage `json:"content"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (e envelope) checksum() string {
	return fmt.Sprintf("%08x", crc32.Update(crc32.Checksum([]byte(e.NodeID), castagnoli), castagnoli, e.Content))
}

func encodeFile(dir *datadir.Dir, content any) []byte {
	e := envelope{Format: fileFormat, NodeID: dir.NodeID()}
	e.Content, _ = json.Marshal(content) // cannot fail for these types
	e.Checksum = e.checksum()
	line, _ := json.Marshal(e)
	return append(line, '\n')
}

// readFile leaves content unchanged if the file is missing or belongs to another node.
func readFile(dir *datadir.Dir, name string, content any) error {
	b, err := os.ReadFile(filepath.Join(dir.Path(), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	line, _, _ := bytes.Cut(b, []byte("\n"))
	var e envelope
	switch err := json.Unmarshal(line, &e); {
	case err != nil:
		return datadir.Corruptionf("%s: %w", name, err)
	case e.Format > fileFormat:
		return datadir.UnsupportedVersionf("%s has unsupported format %d", name, e.Format)
	case e.Checksum != e.checksum():
		return datadir.Corruptionf("%s: checksum mismatch", name)
	case e.NodeID != dir.NodeID():
		return nil
	}
	return json.Unmarshal(e.Content, content)
}

func (v verdict) write(dir *datadir.Dir) error {
	return fsutil.WriteFileAtomic(dir.Path(), datadir.RollbackFile, encodeFile(dir, v))
}

// saveVerdict stops the node if the write fails, because a restart would forget the evidence. The caller must
// hold mu.
func (g *Guard) saveVerdict() {
	if g.closed {
		return
	}
	if err := g.verdict.write(g.config.Dir); err != nil {
		g.config.OnFatal(fmt.Errorf("record a rollback: %w", err))
	}
}

// progressChanged wakes saveProgress. It does not block.
func (g *Guard) progressChanged() {
	select {
	case g.dirty <- struct{}{}:
	default:
	}
}

// saveProgress keeps datadir.ProgressFile up to date until the guard is closed.
func (g *Guard) saveProgress() {
	warned := false
	check := func(err error) {
		if err != nil && !warned {
			warned = true
			g.log.Warn("failed to record the progress of the members; a rollback may go unnoticed", "error", err)
		}
	}
	file, err := os.OpenFile(filepath.Join(g.config.Dir.Path(), datadir.ProgressFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		check(err)
		return
	}
	defer file.Close()
	size := 0
	write := func() {
		line := encodeFile(g.config.Dir, g.copyProgress())
		size = max(size, len(line))
		_, err := file.WriteAt(append(line, bytes.Repeat([]byte("\n"), size-len(line))...), 0)
		check(err)
	}
	write()
	check(fsutil.SyncDir(g.config.Dir.Path()))
	for syncDue := time.After(syncInterval); ; {
		select {
		case <-g.dirty:
			write()
			if syncDue == nil {
				syncDue = time.After(syncInterval)
			}
			sleep(g.lifetime, writeInterval)
		case <-syncDue:
			syncDue = nil
			check(datadir.Datasync(file))
		case <-g.lifetime.Done():
			write()
			check(datadir.Datasync(file))
			return
		}
	}
}

func (g *Guard) copyProgress() progress {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.progress
	p.Runs, p.Members = slices.Clone(p.Runs), maps.Clone(p.Members)
	return p
}
