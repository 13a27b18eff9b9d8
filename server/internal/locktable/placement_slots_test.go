package locktable_test

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func numbered(take, permits uint32, preferred ...uint32) *lockcmd.Acquire {
	c := tabletest.PermitsOf("pool", take, permits)
	c.Numbered, c.Slots = true, lockcmd.NewSlots(preferred...)
	return &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, Claims: []lockcmd.Claim{c}}
}

func resizePool(size uint32) *lockcmd.SetPolicy {
	entry := policy.LockPolicy{Namespace: lockcmd.DefaultNamespace, Prefix: "pool", LockSettings: policy.LockSettings{Resize: size}}
	return &lockcmd.SetPolicy{Policy: policy.Document{Locks: []policy.LockPolicy{entry}}}
}

// HF-27.10, HF-27.11, HF-30.14
func TestMoveCarriesSlotsAndSize(t *testing.T) {
	east, west := newClusters(t)
	east.MustApply(t, &lockcmd.SetSemantics{Version: lockcmd.Version4}, lockcmd.Done)
	west.MustApply(t, &lockcmd.SetSemantics{Version: lockcmd.Version4}, lockcmd.Done)
	east.MustApply(t, numbered(2, 3, 0, 2), lockcmd.Granted)
	east.MustApply(t, resizePool(4), lockcmd.Done)
	moveTo(east, t, west)
	got := west.MustApply(t, numbered(2, 9, 0, 2), lockcmd.Granted).Grant.Claims[0]
	if want := "pool:2/4#1+3"; got.String() != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if err := invariant.Check(west.Table); err != nil {
		t.Error(err)
	}
}

// HF-10.7, HF-30.14
func TestImportOfSlotsOrSizesNeedsVersion4(t *testing.T) {
	for name, c := range map[string]struct {
		commands                  []lockcmd.Command
		settingsNeed4, pagesNeed4 bool
	}{
		"plain":    {commands: []lockcmd.Command{plainPermits(2)}},
		"numbered": {commands: []lockcmd.Command{numbered(2, 3)}, pagesNeed4: true},
		"grown":    {commands: []lockcmd.Command{plainPermits(2), resizePool(4)}, settingsNeed4: true},
		"shrunk":   {commands: []lockcmd.Command{plainPermits(2), resizePool(1)}, settingsNeed4: true, pagesNeed4: true},
	} {
		east, west := newClusters(t)
		east.MustApply(t, &lockcmd.SetSemantics{Version: lockcmd.Version4}, lockcmd.Done)
		for _, command := range c.commands {
			east.Send([]lockcmd.Command{command})
		}
		arrival := handOver(east, t)
		page := pages(east, arrival.Placement.Generation, locktable.ExportPageBytes)[0].Page
		for _, version := range []uint32{lockcmd.Version3, lockcmd.Version4} {
			west.MustApply(t, &lockcmd.SetSemantics{Version: version}, lockcmd.Done)
			if err := west.CheckImport(lockcmd.DefaultNamespace, arrival.Settings); (err != nil) != (c.settingsNeed4 && version < lockcmd.Version4) {
				t.Errorf("%s: importing the settings in version %d: %v", name, version, err)
			}
			if _, err := locktable.DecodeTombstones(version, lockcmd.DefaultNamespace, page); (err != nil) != (c.pagesNeed4 && version < lockcmd.Version4) {
				t.Errorf("%s: importing the tombstones in version %d: %v", name, version, err)
			}
		}
	}
}

func plainPermits(take uint32) *lockcmd.Acquire {
	a := numbered(take, 3)
	a.Claims[0].Numbered = false
	return a
}
