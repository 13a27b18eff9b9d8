package directory

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// directoryKey is the record of the directory in the lock table, and of a member's copy.
const directoryKey = "directory"

type storedDirectory struct {
	dir      *dirv1.Directory // shared, so it must not be modified; empty if there is no record
	revision uint64
}

// state is a consistent view of the local table. It may be arbitrarily stale.
type state struct {
	lockcmd.Sharding
	storedDirectory
	self *dirv1.Incarnation
}

func (n *Node) load() (s state) {
	n.Local.View(func(t locktable.Table) { s = n.stateOf(t) })
	return s
}

func (n *Node) stateOf(t locktable.Table) state {
	stored := n.decoded.Load()
	if stored == nil || stored.revision != t.DirectoryRevision() {
		stored = &storedDirectory{&dirv1.Directory{}, t.DirectoryRevision()}
		mustDecode(t.DirectoryRecord(directoryKey), stored.dir)
		n.decoded.Store(stored)
	}
	return state{t.Sharding(), *stored, &dirv1.Incarnation{ClusterId: t.ClusterID(), Epoch: t.Epoch()}}
}

func mustDecode(record []byte, m proto.Message) {
	if err := proto.Unmarshal(record, m); err != nil {
		panic(fmt.Sprintf("directory: corrupt record: %v", err)) // Only this package stores it, and the log has checksums.
	}
}

// surveyed reports whether this cluster is the directory and may act on its entries (HF-31.9).
func (s state) surveyed() bool { return same(s.dir.GetSurveyedBy(), s.self) }

// attachedTo returns the directory whose changes this cluster accepts.
func (s state) attachedTo() *dirv1.Incarnation {
	return &dirv1.Incarnation{ClusterId: s.DirectoryID, Epoch: s.DirectoryEpoch}
}

func (s state) guard() lockcmd.IncarnationGuard { return guardOf(s.self, s.attachedTo()) }

// locate returns the address of another cluster, or nil.
func (s state) locate(name string) *v1.NamespaceHome {
	c := s.dir.GetClusters()[name]
	if name == s.Name || len(c.GetEndpoints()) == 0 {
		return nil
	}
	return &v1.NamespaceHome{Cluster: name, ClusterId: c.GetPinned().GetClusterId(), Epoch: c.GetPinned().GetEpoch(), Endpoints: c.GetEndpoints()}
}

func guardOf(cluster, sender *dirv1.Incarnation) lockcmd.IncarnationGuard {
	return lockcmd.IncarnationGuard{Epoch: cluster.GetEpoch(), DirectoryID: sender.GetClusterId(), DirectoryEpoch: sender.GetEpoch()}
}

func same(a, b *dirv1.Incarnation) bool {
	return a.GetClusterId() == b.GetClusterId() && a.GetEpoch() == b.GetEpoch()
}

// entryOf returns the entry of a namespace, or a new one if it is not listed.
func entryOf(d *dirv1.Directory, namespace string) *dirv1.Entry {
	if entry := d.GetEntries()[namespace]; entry != nil {
		return entry
	}
	return &dirv1.Entry{Home: d.GetName(), Generation: d.GetBaseGeneration()}
}

// recordEdit computes changes to the records of a table. It runs within a view.
type recordEdit func(locktable.Table) ([]catalog.DirectoryRecord, error)

// update applies edit to the latest directory, and commits the result together with the records from others. It
// calls them again after a concurrent update, so they must check whatever the decision was based on.
func (n *Node) update(ctx context.Context, edit func(*dirv1.Directory) error, others ...recordEdit) error {
	for {
		s := n.load()
		d := proto.CloneOf(s.dir)
		if d.Clusters == nil {
			d.Clusters = map[string]*dirv1.Cluster{}
		}
		if d.Entries == nil {
			d.Entries = map[string]*dirv1.Entry{}
		}
		if err := edit(d); err != nil {
			return err
		}
		d.Version++
		var records []catalog.DirectoryRecord
		for _, other := range others { // If they see a later revision than s, the write fails.
			more, _, err := n.editRecords(other)
			if err != nil {
				return err
			}
			records = append(records, more...)
		}
		if err := n.write(ctx, s, d, records...); !errors.Is(err, errConflict) {
			return err
		}
	}
}

// write replaces the directory, or fails with errConflict if it is no longer that of s.
func (n *Node) write(ctx context.Context, s state, d *dirv1.Directory, others ...catalog.DirectoryRecord) error {
	value, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	if err != nil {
		return err
	}
	records := append([]catalog.DirectoryRecord{{Key: directoryKey, Value: value}}, others...)
	if err := n.submit(ctx, &lockcmd.UpdateDirectory{ExpectedRevision: s.revision, Records: records}); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.changed)
	n.changed = make(chan struct{})
	return nil
}

// updateRecords is like update for records other than the directory.
func (n *Node) updateRecords(ctx context.Context, edit recordEdit) error {
	for {
		records, revision, err := n.editRecords(edit)
		if err != nil || len(records) == 0 {
			return err
		}
		if err := n.submit(ctx, &lockcmd.UpdateDirectory{ExpectedRevision: revision, Records: records}); !errors.Is(err, errConflict) {
			return err
		}
	}
}

func (n *Node) editRecords(edit recordEdit) (records []catalog.DirectoryRecord, revision uint64, err error) {
	n.Local.View(func(t locktable.Table) {
		revision = t.DirectoryRevision()
		records, err = edit(t)
	})
	return records, revision, err
}
