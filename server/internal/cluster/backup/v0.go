package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
)

// markerFormat is the last line of the marker of a restore. Format 0 lacks it.
const markerFormat = "Format 1\n"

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
		marker, err := r.readMarker(ctx, fmt.Sprint(prefix, epoch))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if !bytes.HasSuffix(marker, []byte(markerFormat)) {
			state.Table.AssumeV0Recovery(epoch)
		}
	}
	return errors.Join(markedErr, archivedErr)
}

func (r *Repository) readMarker(ctx context.Context, key string) ([]byte, error) {
	const maxBytes = 4 << 10
	object, _, err := r.store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	return io.ReadAll(io.LimitReader(object, maxBytes))
}
