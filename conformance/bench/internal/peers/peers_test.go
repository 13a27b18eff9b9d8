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

func TestSummaryIsTheMedianOfTheRounds(t *testing.T) {
	got := summary([]int{1, 64}, map[int][]load.Result{64: {
		{PerSecond: 100, P50: time.Millisecond}, {PerSecond: 120, P50: 3 * time.Millisecond}, {PerSecond: 110, P50: 2 * time.Millisecond},
	}})
	if len(got) != 1 || got[0].PerSecond != 110 || got[0].P50 != 2 || got[0].Rounds != 3 {
		t.Errorf("%+v", got)
	}
}

// fake is a system with one lock, which excludes or does not.
type fake struct {
	system
	excludes bool
	mu       sync.Mutex
}

func (f *fake) connect(context.Context, int, bool, string) (lock, func(), error) {
	return func(context.Context, int) (func(context.Context) error, error) {
		if f.mu.Lock(); !f.excludes {
			f.mu.Unlock()
			return func(context.Context) error { return nil }, nil
		}
		return func(context.Context) error { f.mu.Unlock(); return nil }, nil
	}, func() {}, nil
}

func TestASystemThatGrantsToAllIsSeen(t *testing.T) {
	for excludes, want := range map[bool]error{true: nil, false: errDouble} {
		c := &contestant{system: &fake{excludes: excludes}}
		if err := c.excludes(t.Context()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestWhoIsCaughtInOneDuelHasNoRatioInAnother(t *testing.T) {
	measured := results.Peer{Pairs: []results.PeerResult{{Callers: 1, PerSecond: 1}}}
	ours, theirs := &contestant{Peer: measured}, &contestant{Peer: measured}
	d := newDuel(ours, theirs, func(*contestant) int { return 1 })
	one := func() (results.Sample, error) { return results.Sample{PerSecond: 1}, nil }
	if err := d.turns.Take(1, one, one); err != nil {
		t.Fatal(err)
	}
	if o := d.outcome((*results.Turns).Rates); o.Ratio != 1 || o.why != "" {
		t.Errorf("%+v", o)
	}
	ours.leave(errDouble)
	if o := d.outcome((*results.Turns).Rates); o.Ratio != 0 || o.why != errDouble.Error() {
		t.Errorf("%+v", o)
	}
}

// No target speaks of Redis with fsync, so that nothing else would tell.
func TestTurnsThatFailAreAFailedPartOfTheRun(t *testing.T) {
	run := &results.Run{}
	contestants := []*contestant{{Peer: results.Peer{Name: results.Holdfast}}, {Peer: results.Peer{Name: "another", Why: "it broke"}}}
	duels(t.Context(), Config{Run: run, Say: t.Logf}, contestants, func() (float64, error) { return 1, nil })
	if len(run.Parts) != 1 || !strings.Contains(run.Parts[0].Error, "it broke") || contestants[1].InTurns != nil {
		t.Errorf("parts %+v, in turns %+v", run.Parts, contestants[1].InTurns)
	}
}

func TestJudge(t *testing.T) {
	run := &results.Run{}
	judge(run, map[string]outcome{
		etcdName:      {Compared: results.Compared{Theirs: 2_000, Ratio: 20}},
		zookeeperName: {why: "it did not start"},
		redisName:     {Compared: results.Compared{Theirs: 75_000, Ratio: 0.75}},
	}, outcome{Compared: results.Compared{Ratio: 0.9}}, []float64{60_000})
	verdicts := map[string]results.Verdict{}
	for _, c := range run.Checks {
		verdicts[c.What] = c.Verdict
	}
	for what, want := range map[string]results.Verdict{
		"pairs per second / etcd": results.Met, "pairs per second / Redis": results.OutOfReach,
		"pairs per second / ZooKeeper":           results.NotMeasured,
		"acquire P50 / that of etcd, one caller": results.Met,
	} {
		if verdicts[what] != want {
			t.Errorf("%s: %s, want %s", what, verdicts[what], want)
		}
	}
}
