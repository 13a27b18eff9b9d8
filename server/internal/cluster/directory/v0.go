package directory

import (
	"context"
	"crypto/sha256"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
)

// exportKeyV0 is the single record in which commit 9e9b5447 stores the export of a namespace's last move.
func exportKeyV0(namespace string) string { return "settings/" + namespace }

// migrateV0 converts the exports of 9e9b5447 to pages, one in each log entry (HF-10.20).
func (n *Node) migrateV0(ctx context.Context) error {
	var pending []string
	n.Local.View(func(t locktable.Table) {
		for namespace := range n.stateOf(t).dir.GetEntries() {
			if len(t.DirectoryRecord(exportKeyV0(namespace))) > 0 {
				pending = append(pending, namespace)
			}
		}
	})
	slices.Sort(pending)
	for _, namespace := range pending {
		if err := n.updateRecords(ctx, func(t locktable.Table) ([]catalog.DirectoryRecord, error) {
			return n.convertExportV0(t, namespace)
		}); err != nil {
			return err
		}
	}
	return nil
}

// convertExportV0 returns the records that replace an export. Its time is unknown, so it counts as new.
func (n *Node) convertExportV0(t locktable.Table, namespace string) ([]catalog.DirectoryRecord, error) {
	old := t.DirectoryRecord(exportKeyV0(namespace))
	if len(old) == 0 {
		return nil, nil
	}
	records := []catalog.DirectoryRecord{{Key: exportKeyV0(namespace)}}
	export := &dirv1.Export{Generation: entryOf(n.stateOf(t).dir, namespace).GetArrival(), Time: timestamppb.New(n.Now())}
	if exportsOf(t, namespace).GetComplete().GetGeneration() >= export.GetGeneration() {
		return records, nil
	}
	settings, tombstones := locktable.ConvertExportV0(namespace, old)
	if settings == nil {
		return nil, refusef("the stored export of namespace %s is malformed", namespace)
	}
	digest := sha256.New()
	for _, page := range [][]byte{settings, tombstones.Data} {
		if len(page) > 0 {
			records = append(records, catalog.DirectoryRecord{Key: pageKey(namespace, export, export.GetPages()), Value: page})
			digest.Write(page)
			export.Pages++
		}
	}
	export.Digest, export.LongestTombstoneMs = digest.Sum(nil), tombstones.Longest
	return append(records, exportsRecord(namespace, &dirv1.StoredExports{Complete: export})), nil
}
