package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// markerTimeout keeps a store that does not accept writes from delaying a restore.
const markerTimeout = 10 * time.Second

// RecoverySource returns the state as the input of recovery.Run.
func (s *State) RecoverySource() recovery.Source {
	return recovery.Source{Table: s.Table, Voters: len(s.Base.Voters), Time: s.newest, Description: "backup " + s.Base.Location}
}

func markerPrefix(cluster string) string { return "restored-" + cluster + "-" + epochPrefix }

// KnownEpoch returns the value of recovery.Options.KnownEpoch for a state from Load: the highest epoch of the
// cluster that the location shows to be reserved, or to have been reached by its tokens (HF-24.9). For a file,
// which can be readable without its directory, the result is usable even with an error.
func (r *Repository) KnownEpoch(ctx context.Context, state *State) (uint32, error) {
	cluster := state.Base.ClusterID
	marked, markedErr := r.epochs(ctx, "", markerPrefix(cluster), false)
	archived, err := r.epochs(ctx, cluster+"/", epochPrefix, true)
	known := slices.Max(slices.Concat(marked, archived, []uint32{state.Base.Epoch}))
	for _, epoch := range archived { // tokens jump to the clock of each term, which may have been fast
		next, nextErr := r.nextEpoch(ctx, Incarnation{cluster, epoch})
		known, err = max(known+1, next)-1, cmp.Or(err, nextErr)
	}
	return known, cmp.Or(markedErr, err)
}

// nextEpoch returns Header.NextEpoch of the last valid object of an incarnation, or 0.
func (r *Repository) nextEpoch(ctx context.Context, in Incarnation) (uint32, error) {
	found, err := r.recent(ctx, in, 0)
	if err != nil {
		return 0, err
	}
	objects := slices.Concat(found.bases, found.segments)
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Compare(b.Index, a.Index) })
	for _, o := range objects {
		if h, err := r.header(ctx, o.Key); !errors.As(err, new(Error)) {
			return h.NextEpoch, err
		}
	}
	return 0, nil
}

// Restore writes a state from Load as a new incarnation, and modifies its table. It sets opts.KnownEpoch and
// opts.Reserve: a marker next to the backup records the new epoch, so that the next restore chooses a
// higher one even if its clock is behind (HF-24.9). If the marker cannot be written, the report has a warning.
func (r *Repository) Restore(ctx context.Context, state *State, opts recovery.Options) (*recovery.Report, error) {
	prefix := markerPrefix(state.Base.ClusterID)
	known, markerErr := r.KnownEpoch(ctx, state)
	if markerErr != nil && !r.IsFile() {
		return nil, markerErr
	}
	opts.KnownEpoch = known
	if err := r.passV0Recoveries(ctx, state); err != nil && !r.IsFile() {
		return nil, err
	}
	opts.Reserve = func(ctx context.Context, epoch uint32) error {
		ctx, cancel := context.WithTimeout(ctx, markerTimeout)
		defer cancel()
		// The random ID tells this marker from that of another restore of the same state.
		marker := fmt.Appendf(nil, "Restore %s of %v reserved epoch %d. Keep this file with the backup.\n%s", rand.Text(), state.Point, epoch, markerFormat)
		err := r.putBytes(ctx, fmt.Sprint(prefix, epoch), marker)
		if errors.Is(err, fs.ErrExist) || errors.Is(err, store.ErrConflict) {
			return recovery.ErrEpochTaken
		}
		markerErr = cmp.Or(markerErr, err)
		return nil
	}
	report, err := recovery.Run(ctx, state.RecoverySource(), opts)
	if err == nil && markerErr != nil {
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"Epochs cannot be recorded next to the backup, so only the clock orders this restore and others: %v.", markerErr))
	}
	return report, err
}
