package directory

import (
	"bytes"
	"context"
	"fmt"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
)

// maxRefreshesPerRound keeps a change that affects many namespaces from delaying moves and API tokens.
const maxRefreshesPerRound = 32

// followPolicy keeps the policy entries in the directory's exports equal to those of the polled member (HF-31.12).
// If the member is lost, its namespaces would otherwise regain the roles that were deleted since their last move.
func (r *round) followPolicy(ctx context.Context, last pollResult) error {
	switch {
	case !r.ready():
		return nil
	case r.report.GetPolicy() == nil:
		if same(r.report.GetCluster(), last.report.GetCluster()) {
			r.policyRevision = last.policyRevision
		}
		return nil
	}
	current, err := policy.Compile(policyproto.FromProto(r.report.GetPolicy()))
	if err != nil {
		return fmt.Errorf("copy the policy: %w", err)
	}
	refreshed := 0
	for _, have := range r.report.GetPlacements() {
		if have.GetState() == away {
			continue
		}
		if refreshed == maxRefreshesPerRound {
			r.wait = 0
			return nil
		}
		entries := current.Extract(have.GetNamespace())
		err := r.node.updateRecords(ctx, func(t locktable.Table) ([]catalog.DirectoryRecord, error) {
			records, err := r.refreshExport(t, have, entries)
			refreshed = min(refreshed+len(records), maxRefreshesPerRound)
			return records, err
		})
		if err != nil {
			return fmt.Errorf("copy the policy of namespace %s: %w", have.GetNamespace(), err)
		}
	}
	r.policyRevision = r.report.GetPolicyRevision()
	return nil
}

// refreshExport returns the record that puts the entries into the export of a namespace. There is none if the export
// has them, or if the reporting cluster is not the home or has yet to import it.
func (r *round) refreshExport(t locktable.Table, have *dirv1.Placement, entries policy.Document) ([]catalog.DirectoryRecord, error) {
	namespace := have.GetNamespace()
	export := exportsOf(t, namespace).GetComplete()
	if export == nil || entryOf(r.node.stateOf(t).dir, namespace).GetHome() != r.name || lacksSettings(have, export.GetGeneration()) {
		return nil, nil
	}
	key := pageKey(namespace, export, 0)
	settings, err := locktable.ReplaceExportedPolicy(t.DirectoryRecord(key), entries)
	if err != nil || bytes.Equal(settings, t.DirectoryRecord(key)) {
		return nil, err
	}
	return []catalog.DirectoryRecord{{Key: key, Value: settings}}, nil
}
