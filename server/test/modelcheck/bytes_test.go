package modelcheck

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// HF-10.5, HF-16.2: the model does not count bytes or pool results. Both rely on derived state, so
// a table is compared with one that is restored from a snapshot before every batch instead.
func TestByteQuotasSurviveRestores(t *testing.T) {
	rejected := map[lockcmd.Resource]int{}
	for seed := range uint64(20) {
		g := newGenerator(rand.New(rand.NewPCG(seed, 3)))
		tuning := randomTuning(g)
		tuning.ReservedResults, tuning.MaxResults = 4, 20
		table := locktable.NewWithTuning(tuning)
		for range batchesPerScenario {
			b := g.batch()
			for _, command := range b.Commands {
				if c, ok := command.(*lockcmd.SetPolicy); ok {
					c.Policy.Quotas = []policy.Quota{{Namespace: "*", MaxBytes: 25_000}, {Principal: "*", MaxBytes: 25_000}}
				}
			}
			if seed%2 == 1 { // HF-16.11
				b.Commands = append(b.Commands, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 30_000, MinShare: 512}})
			}
			fx := applyWithRestoredCopy(t, table, tuning, b)
			if t.Failed() {
				t.Fatalf("seed %d, batch %d", seed, b.Index)
			}
			for _, r := range fx.Results {
				rejected[r.Quota.Resource]++
			}
			g.observe(b, fx)
		}
	}
	if rejected[lockcmd.ResourceBytes] == 0 || rejected[lockcmd.ResourceMemory] == 0 {
		t.Errorf("rejections by resource: %v; want some for byte quotas and for shares of memory", rejected)
	}
}

func applyWithRestoredCopy(t *testing.T, table locktable.Table, tuning lockcmd.Tuning, b lockcmd.Batch) lockcmd.Effects {
	t.Helper()
	restored, err := snapshotAndRestore(table, tuning)
	if err != nil {
		t.Fatal(err)
	}
	fx := table.Apply(b)
	if !reflect.DeepEqual(FromEffects(fx), FromEffects(restored.Apply(b))) || table.Hash() != restored.Hash() {
		t.Errorf("the restored table diverged:\n%s", lineDiff(view.Dump(table), view.Dump(restored)))
	}
	if err := invariant.Check(table); err != nil {
		t.Error(err)
	}
	return fx
}
