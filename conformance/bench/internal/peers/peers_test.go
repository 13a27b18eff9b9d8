package peers

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func TestSummarizeTakesMedians(t *testing.T) {
	got := summarize([]int{1, 64}, map[int][]load.Result{64: {
		{PerSecond: 100, P50: time.Millisecond}, {PerSecond: 120, P50: 3 * time.Millisecond}, {PerSecond: 110, P50: 2 * time.Millisecond},
	}})
	if len(got) != 1 || got[0].PerSecond != 110 || got[0].P50 != 2 || got[0].Rounds != 3 {
		t.Errorf("%+v", got)
	}
}

// fakeSystem has a single lock, which provides mutual exclusion only if excludes is set.
type fakeSystem struct {
	system
	excludes bool
	mu       sync.Mutex
}

func (f *fakeSystem) connect(context.Context, int, bool, string) (lockFunc, func(), error) {
	return func(context.Context, int) (func(context.Context) error, error) {
		if f.mu.Lock(); !f.excludes {
			f.mu.Unlock()
			return func(context.Context) error { return nil }, nil
		}
		return func(context.Context) error { f.mu.Unlock(); return nil }, nil
	}, func() {}, nil
}

func TestCheckExclusionDetectsDoubleGrants(t *testing.T) {
	for excludes, want := range map[bool]error{true: nil, false: errDoubleGrant} {
		c := &candidate{system: &fakeSystem{excludes: excludes}}
		if err := c.checkExclusion(t.Context()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestDisqualificationVoidsEarlierPairings(t *testing.T) {
	measured := results.Peer{Pairs: []results.PeerResult{{Callers: 1, PerSecond: 1}}}
	subject, peer := &candidate{Peer: measured}, &candidate{Peer: measured}
	d := newPairing(subject, peer, func(*candidate) int { return 1 })
	sample := func() (results.Sample, error) { return results.Sample{PerSecond: 1}, nil }
	if err := d.samples.Measure(1, sample, sample); err != nil {
		t.Fatal(err)
	}
	if o := d.outcome((*results.Interleaved).Throughput); o.Ratio != 1 || o.failure != "" {
		t.Errorf("%+v", o)
	}
	subject.disqualify(errDoubleGrant)
	if o := d.outcome((*results.Interleaved).Throughput); o.Ratio != 0 || o.failure != errDoubleGrant.Error() {
		t.Errorf("%+v", o)
	}
}

// For a system outside ratioPeers, the failed phase is the only record of a failed pairing.
func TestFailedPairingIsRecordedAsFailedPhase(t *testing.T) {
	run := &results.Run{}
	candidates := []*candidate{{Peer: results.Peer{Name: results.Holdfast}}, {Peer: results.Peer{Name: "another", Error: "it broke"}}}
	runPairings(t.Context(), Config{Run: run, Logf: t.Logf}, candidates, func() (float64, error) { return 1, nil })
	if len(run.Phases) != 1 || !strings.Contains(run.Phases[0].Error, "it broke") || candidates[1].Peak != nil {
		t.Errorf("got phases %+v and peak %+v, want one failed phase and no peak", run.Phases, candidates[1].Peak)
	}
}

func TestRecordRatios(t *testing.T) {
	run := &results.Run{}
	recordRatios(run, map[string]outcome{
		etcdName:      {Comparison: results.Comparison{Reference: 2_000, Ratio: 20}},
		zookeeperName: {failure: "failed to start"},
		redisName:     {Comparison: results.Comparison{Reference: 75_000, Ratio: 0.75}},
	}, outcome{Comparison: results.Comparison{Ratio: 0.9}}, []float64{60_000})
	for i, want := range []struct {
		name            string
		value, baseline float64
		err             string
	}{
		{"Peak throughput relative to etcd", 20, 30, ""},
		{"Peak throughput relative to ZooKeeper", 0, 0, "failed to start"},
		{"Peak throughput relative to Redis", 0.75, 0.8, ""},
		{"Acquire P50 relative to etcd, one caller", 0.9, 0, ""},
	} {
		got, gotBaseline := run.Measurements[i], 0.0
		if got.Baseline != nil {
			gotBaseline = got.Baseline.Value
		}
		if got.Name != want.name || got.Value != want.value || gotBaseline != want.baseline || got.Error != want.err {
			t.Errorf("got %+v with baseline %v, want %+v", got, gotBaseline, want)
		}
	}
}
