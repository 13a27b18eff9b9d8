package directory

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// An export is what a namespace takes along in a move: a page of settings, and up to 128 pages of tombstones
// (HF-31.14). Each page travels in its own message and has its own record.
//
// The directory stores the export when it commits the move. Every other cluster gets a copy before it serves the
// namespace or gives it up. A backup that shows the move therefore also has the export, whichever cluster it
// is from.

const (
	// clockMargin is how far the clocks of two clusters may differ before a tombstone could end early. The age of
	// an export matters only if it is imported again, after a recovery or the loss of a cluster.
	clockMargin = time.Minute
	// sweepInterval is the time between searches for pages that are no longer needed.
	sweepInterval = time.Minute
)

func exportsKey(namespace string) string { return "export/" + namespace }

func pageKey(namespace string, export *dirv1.Export, index uint32) string {
	return fmt.Sprintf("export/%s/%d/%d", namespace, export.GetGeneration(), index)
}

// exportsOf returns a copy of the cluster's record, which is empty if it has no export of the namespace.
func exportsOf(t locktable.Table, namespace string) *dirv1.StoredExports {
	stored := &dirv1.StoredExports{}
	mustDecode(t.DirectoryRecord(exportsKey(namespace)), stored)
	return stored
}

func exportsRecord(namespace string, stored *dirv1.StoredExports) catalog.DirectoryRecord {
	value, _ := proto.MarshalOptions{Deterministic: true}.Marshal(stored) // It has no strings, so it cannot be invalid.
	return catalog.DirectoryRecord{Key: exportsKey(namespace), Value: value}
}

// deletePages returns the records that delete the pages in the range [from, to).
func deletePages(namespace string, export *dirv1.Export, from, to uint32) (records []catalog.DirectoryRecord) {
	for index := from; index < to; index++ {
		records = append(records, catalog.DirectoryRecord{Key: pageKey(namespace, export, index)})
	}
	return records
}

// pageOf returns a page of the complete export. It fails if that has a lower generation or too few pages.
func pageOf(t locktable.Table, namespace string, generation uint64, index uint32) (*dirv1.ExportPage, error) {
	export := exportsOf(t, namespace).GetComplete()
	if export.GetGeneration() < generation || index >= export.GetPages() {
		return nil, errConflict
	}
	return &dirv1.ExportPage{Namespace: namespace, Export: export, Index: index, Data: t.DirectoryRecord(pageKey(namespace, export, index))}, nil
}

func (n *Node) readPage(namespace string, generation uint64, index uint32) (page *dirv1.ExportPage, err error) {
	n.Local.View(func(t locktable.Table) { page, err = pageOf(t, namespace, generation, index) })
	return page, err
}

// appendPage returns the records that store a page, and the index of the page that is needed then. There are no
// records if another page is needed now. The last page completes the export, which replaces the previous one.
func appendPage(t locktable.Table, page *dirv1.ExportPage) (records []catalog.DirectoryRecord, next uint32) {
	namespace, export := page.GetNamespace(), page.GetExport()
	stored := exportsOf(t, namespace)
	if stored.GetComplete().GetGeneration() >= export.GetGeneration() {
		return nil, export.GetPages()
	}
	if !proto.Equal(stored.GetPartial(), export) {
		records = deletePages(namespace, stored.GetPartial(), 0, stored.GetPartialPages())
		stored.Partial, stored.PartialPages = export, 0
	}
	if page.GetIndex() != stored.GetPartialPages() {
		return nil, stored.GetPartialPages()
	}
	records = append(records, catalog.DirectoryRecord{Key: pageKey(namespace, export, page.GetIndex()), Value: page.GetData()})
	stored.PartialPages++
	if stored.GetPartialPages() == export.GetPages() {
		records = append(records, deletePages(namespace, stored.GetComplete(), 0, stored.GetComplete().GetPages())...)
		stored = &dirv1.StoredExports{Complete: export}
	}
	return append(records, exportsRecord(namespace, stored)), page.GetIndex() + 1
}

// storePage commits appendPage, provided that check accepts the state.
func (n *Node) storePage(ctx context.Context, page *dirv1.ExportPage, check func(state) error) (next uint32, err error) {
	err = n.updateRecords(ctx, func(t locktable.Table) (records []catalog.DirectoryRecord, err error) {
		records, next = appendPage(t, page)
		return records, check(n.stateOf(t))
	})
	return next, err
}

// copyExport passes pages from read to store until that has all of them.
func copyExport(read func(index uint32) (*dirv1.ExportPage, error), store func(*dirv1.ExportPage) (next uint32, err error)) error {
	for index := uint32(0); ; {
		page, err := read(index)
		if err != nil {
			return err
		}
		next, err := store(page)
		switch {
		case err != nil || next >= page.GetExport().GetPages():
			return err
		case next <= index:
			return errConflict
		}
		index = next
	}
}

// deliverExport gives the polled cluster a copy of the directory's export of a namespace.
func (r *round) deliverExport(ctx context.Context, namespace string, generation uint64) error {
	return copyExport(func(index uint32) (*dirv1.ExportPage, error) {
		return r.node.readPage(namespace, generation, index)
	}, func(page *dirv1.ExportPage) (uint32, error) {
		resp, err := r.call(ctx, &dirv1.ApplyRequest{Change: &dirv1.ApplyRequest_Store{Store: page}})
		return resp.GetNextPage(), err
	})
}

// fetchExport reads all pages from a source that has sealed a namespace. It also returns the source's last report.
func (n *Node) fetchExport(ctx context.Context, s state, namespace string, seen *dirv1.Entry) ([]*dirv1.ExportPage, *dirv1.InspectResponse, error) {
	export, digest := &dirv1.Export{Generation: seen.GetGeneration() + 1}, sha256.New()
	var pages []*dirv1.ExportPage
	req := &dirv1.InspectRequest{Name: seen.GetHome(), Namespace: namespace, Query: &dirv1.InspectRequest_Departure{Departure: &dirv1.Departure{}}}
	for {
		report, err := n.inspectReady(ctx, s, req)
		if err != nil {
			return nil, nil, err
		}
		p := findPlacement(report, namespace)
		if p.GetState() != sealed || p.GetGeneration() != seen.GetGeneration() || hasEnded(n.load().dir, namespace, seen) {
			return nil, nil, errConflict // A deposed leader responded, or the move has ended.
		}
		data := report.GetPage()
		if len(pages) == 0 {
			data = report.GetArrival().GetSettings()
		}
		if len(data) > 0 {
			pages = append(pages, &dirv1.ExportPage{Namespace: namespace, Export: export, Index: uint32(len(pages)), Data: data})
			digest.Write(data)
			export.LongestTombstoneMs = max(export.GetLongestTombstoneMs(), report.GetLongestTombstoneMs())
		}
		switch {
		case len(pages) == 0 || len(pages) > locktable.MaxExportPages:
			return nil, nil, refusef("cluster %s exported %d pages; from 1 to %d", seen.GetHome(), len(pages), locktable.MaxExportPages)
		case len(data) == 0 || p.GetTombstones() == 0:
			export.Pages, export.Digest, export.Time = uint32(len(pages)), digest.Sum(nil), timestamppb.New(n.Now())
			return pages, report, nil
		}
		req = &dirv1.InspectRequest{
			Name: seen.GetHome(), Namespace: namespace, Query: &dirv1.InspectRequest_TombstonesAfter{TombstonesAfter: report.GetLastTombstone()},
		}
	}
}

// lacksSettings reports whether a cluster with this record must import an export before it serves the namespace.
func lacksSettings(have *dirv1.Placement, exportGeneration uint64) bool {
	return exportGeneration != 0 && (have.GetState() == away || have.GetGeneration() < exportGeneration)
}

// importExport commits a placement together with the cluster's own copy of the export. It continues where an
// interrupted call has stopped.
func (n *Node) importExport(ctx context.Context, command *lockcmd.SetPlacement, place *dirv1.Place) error {
	namespace, generation := command.Placement.Namespace, command.Placement.Generation
	settings, err := n.readPage(namespace, place.GetExportGeneration(), 0)
	if err != nil {
		return err
	}
	next := lockcmd.ImportTombstones{Guard: command.Guard, Namespace: namespace, Generation: generation}
	if !place.GetActivates() {
		next.Age = n.ageOf(settings.GetExport())
	}
	// After a recovery or a loss, a minimum hold may have ended or been cleared, so it does not prove that a job has run.
	next.Imposed = !place.GetActivates() || !n.load().Reconciled
	n.Local.View(func(t locktable.Table) { next.Index = t.ImportedPages(namespace, generation) })
	for ; next.Index+1 < settings.GetExport().GetPages(); next.Index++ {
		page, err := n.readPage(namespace, place.GetExportGeneration(), next.Index+1)
		if err != nil || !proto.Equal(page.GetExport(), settings.GetExport()) {
			return errConflict
		}
		next.Page = page.GetData()
		if err := n.submit(ctx, new(next)); err != nil {
			return err
		}
	}
	command.Settings, command.MayDecline = settings.GetData(), place.GetActivates()
	return n.submit(ctx, command)
}

// ageOf returns the milliseconds that have certainly passed since an export.
func (n *Node) ageOf(export *dirv1.Export) int64 {
	if n.CheckClock() != nil {
		return 0
	}
	return max(0, n.Now().Sub(export.GetTime().AsTime().Add(clockMargin)).Milliseconds())
}

// seenExport is when this node first saw an export.
type seenExport struct {
	generation uint64
	at         time.Time
}

// hasOutlived reports whether this node has known an export for as long as its tombstones last. Unlike its date,
// that does not depend on the wall clock.
func (n *Node) hasOutlived(namespace string, export *dirv1.Export) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.exportSeen[namespace].generation != export.GetGeneration() {
		n.exportSeen[namespace] = seenExport{export.GetGeneration(), n.Now()}
	}
	return n.Now().Sub(n.exportSeen[namespace].at).Milliseconds() >= export.GetLongestTombstoneMs()
}

// sweepExports deletes the pages of expired tombstones and of abandoned exports, at most once per sweepInterval.
func (n *Node) sweepExports(ctx context.Context, s state) error {
	n.mu.Lock()
	due := n.Now().Sub(n.lastSweep) >= sweepInterval
	if due {
		n.lastSweep = n.Now()
	}
	n.mu.Unlock()
	if !due {
		return nil
	}
	var errs []error
	for _, namespace := range sortedKeys(s.dir.GetEntries()) {
		errs = append(errs, n.updateRecords(ctx, func(t locktable.Table) ([]catalog.DirectoryRecord, error) {
			return n.obsoletePages(t, namespace), nil
		}))
	}
	return errors.Join(errs...)
}

// obsoletePages returns the records that sweep one namespace.
func (n *Node) obsoletePages(t locktable.Table, namespace string) (records []catalog.DirectoryRecord) {
	entry, stored := entryOf(n.stateOf(t).dir, namespace), exportsOf(t, namespace)
	if inProgress(entry.GetMove()) {
		return nil
	}
	if export := stored.GetComplete(); export.GetPages() > 1 && n.hasOutlived(namespace, export) && n.ageOf(export) >= export.GetLongestTombstoneMs() {
		records, export.Pages = deletePages(namespace, export, 1, export.GetPages()), 1
	}
	if export := stored.GetPartial(); export != nil && export.GetGeneration() != entry.GetArrival() {
		records = append(records, deletePages(namespace, export, 0, stored.GetPartialPages())...)
		stored.Partial, stored.PartialPages = nil, 0
	}
	if len(records) == 0 {
		return nil
	}
	return append(records, exportsRecord(namespace, stored))
}
