package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/recovery"
)

// markerTimeout keeps a store that does not accept writes from delaying a restore.
const markerTimeout = 10 * time.Second

// RecoverySource returns the state as the input of recovery.Run.
func (s *State) RecoverySource() recovery.Source {
	return recovery.Source{Table: s.Table, Voters: len(s.Base.Voters), Time: s.newest, Description: "backup " + s.Base.Location}
}

// Restore writes a state from Load as a new incarnation, and modifies its table. It sets opts.KnownEpoch and
// opts.Reserve: a marker next to the backup records the new epoch, so that the next restore chooses a
// higher one even if its clock is behind (HF-24.9). If the marker cannot be written, the report has a warning.
func (r *Repository) Restore(ctx context.Context, state *State, opts recovery.Options) (*recovery.Report, error) {
	prefix := "restored-" + state.Base.ClusterID + "-" + epochPrefix
	marked, markedErr := r.epochs(ctx, "", prefix, false)
	archived, archivedErr := r.epochs(ctx, state.Base.ClusterID+"/", epochPrefix, true)
	markerErr := cmp.Or(markedErr, archivedErr)
	if markerErr != nil && !r.IsFile() { // a file can be readable without its directory
		return nil, markerErr
	}
	opts.KnownEpoch = slices.Max(slices.Concat(marked, archived, []uint32{state.Base.Epoch}))
	opts.Reserve = func(ctx context.Context, epoch uint32) error {
		ctx, cancel := context.WithTimeout(ctx, markerTimeout)
		defer cancel()
		err := r.store.Put(ctx, fmt.Sprint(prefix, epoch), func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "A restore of %v reserved epoch %d. Keep this file with the backup.\n", state.Point, epoch)
			return err
		})
		if errors.Is(err, fs.ErrExist) {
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
