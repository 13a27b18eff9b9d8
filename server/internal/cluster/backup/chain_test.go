package backup

import (
	"os"
	"testing"
	"time"
)

// HF-24.11
func TestFormatFollowsTheSemanticsVersion(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, chained bool) {
		base := f.base()
		f.advanceTo(5, 0)
		for _, path := range []string{base, f.segment(4, 5)} {
			info, err := open(t, path).Inspect(t.Context())
			check(t, err)
			if want := map[bool]byte{false: 1, true: 2}[chained]; info.format != want || (info.Last != 0) != chained {
				t.Errorf("%s: got format %d and digest %d, want format %d", path, info.format, info.Last, want)
			}
		}
		f.wantState(LoadOptions{}, 5)
	})
}

// HF-24.11: the histories fork after index 5. State hashes are left out, because only every 64th entry has one.
func TestLoadDetectsASplice(t *testing.T) {
	for name, c := range map[string]struct {
		write       func(a, b *fixture)
		needsChains bool
	}{
		"adjacent segments":    {func(a, b *fixture) { a.segment(4, 8); b.segment(9, 12) }, true},
		"overlapping segments": {func(a, b *fixture) { a.segment(4, 8); b.segment(6, 12) }, false},
		"contained segment":    {func(a, b *fixture) { a.segment(4, 12); b.segment(6, 7) }, false},
		"segment after a base": {func(a, b *fixture) { a.skewedBase(); b.advanceTo(14, 0); b.segment(13, 14) }, true},
		"segment up to a base": {func(a, b *fixture) { a.skewedBase(); b.segment(4, 12) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, a *fixture, chained bool) {
				a.base()
				a.advanceTo(5, time.Second)
				a.segment(4, 5)
				b := a.replica(a.dir())
				for _, f := range []*fixture{a, b} {
					f.advanceTo(12, time.Second)
					for i := 5; i < 12; i++ {
						f.node.log[i].Hash = 0
					}
				}
				c.write(a, b)
				a.wantState(LoadOptions{ToIndex: 5}, 5)
				if chained || !c.needsChains {
					a.wantLoadError(LoadOptions{}, "the archive mixes two histories")
				}
			})
		})
	}
}

// HF-24.3
func TestLoadDoesNotNeedARedundantSegment(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
		f.base()
		f.advanceTo(9, time.Second)
		f.segment(4, 9)
		check(t, os.Truncate(f.segment(5, 6), 10))
		f.wantState(LoadOptions{}, 9)
	})
}
