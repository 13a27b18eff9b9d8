package locktable_test

import (
	"bytes"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// snapshotMode replaces the table with a restored copy after every entry. It also keeps a snapshot
// open across each entry and checks that it still has the earlier state.
type snapshotMode struct {
	tuning lockcmd.Tuning
	open   map[locktable.Table]pending
}

type pending struct {
	snapshot locktable.Snapshot
	hash     uint64
}

func (k *snapshotMode) make(tuning lockcmd.Tuning) locktable.Table {
	k.tuning, k.open = tuning, map[locktable.Table]pending{}
	return locktable.NewWithTuning(tuning)
}

func (k *snapshotMode) afterEntry(t locktable.Table) (locktable.Table, error) {
	if err := invariant.Check(t); err != nil {
		return t, err
	}
	if p, ok := k.open[t]; ok {
		delete(k.open, t)
		before, err := k.restore(p.snapshot)
		if err != nil {
			return t, fmt.Errorf("restore snapshot taken before the entry: %w", err)
		}
		if before.Hash() != p.hash {
			return t, fmt.Errorf("open snapshot contains later changes:\n%s", view.Dump(before))
		}
	}
	back, err := k.restore(t.Snapshot())
	if err != nil {
		return t, fmt.Errorf("restore: %w", err)
	}
	if a, b := view.Dump(t), view.Dump(back); a != b || t.Hash() != back.Hash() {
		return t, fmt.Errorf("restored hash is %x, want %x; got state\n%s\nwant\n%s", back.Hash(), t.Hash(), b, a)
	}
	k.open[back] = pending{back.Snapshot(), back.Hash()}
	return back, invariant.Check(back)
}

func (k *snapshotMode) restore(s locktable.Snapshot) (locktable.Table, error) {
	hash, more, err := s.Hash()
	for more {
		hash, more, err = s.Hash()
	}
	if err != nil {
		return nil, err
	}
	out, err := s.ReadAll()
	if err != nil {
		return nil, err
	}
	back, err := locktable.RestoreWithTuning(k.tuning, bytes.NewReader(out))
	if err == nil && back.Hash() != hash {
		err = fmt.Errorf("restored hash is %x, want %x", back.Hash(), hash)
	}
	return back, err
}
