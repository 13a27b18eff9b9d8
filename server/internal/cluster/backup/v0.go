package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// markerFormat is the last line of the marker of a restore. Format 0 lacks it.
const markerFormat = "Format 1\n"

const maxMarkerBytes = 4 << 10

// passV0Recoveries raises the token counter of a state of commit 9e9b5447 above the later recoveries that may have
// been made by that commit, whose tokens are far above the clock (HF-10.20).
func (r *Repository) passV0Recoveries(ctx context.Context, state *State) error {
	if state.Table.Migration() == nil {
		return nil
	}
	prefix := markerPrefix(state.Base.ClusterID)
	marked, markedErr := r.epochs(ctx, "", prefix, false)
	archived, archivedErr := r.epochs(ctx, state.Base.ClusterID+"/", epochPrefix, true)
	for _, epoch := range slices.Concat(marked, archived) {
		if epoch <= state.Base.Epoch {
			continue
		}
		marker := r.fetch(ctx, Object{Key: fmt.Sprint(prefix, epoch)}, maxMarkerBytes)
		if marker.err != nil && !errors.Is(marker.err, fs.ErrNotExist) {
			return marker.err
		}
		if !bytes.HasSuffix(marker.data, []byte(markerFormat)) {
			state.Table.AssumeV0Recovery(epoch)
		}
	}
	return errors.Join(markedErr, archivedErr)
}
