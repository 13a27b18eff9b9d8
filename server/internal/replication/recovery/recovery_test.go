package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// newSource returns a state in which one session with a TTL of a minute holds the given number of locks.
func newSource(locks int) Source {
	table := locktable.New()
	commands := []lockcmd.Command{
		&lockcmd.Bootstrap{ClusterID: "c-test", TokenFloor: uint64(lockcmd.FirstToken(0) - 1)}, &lockcmd.OpenSession{Namespace: "default", TTL: 60_000},
	}
	limits := lockcmd.DefaultLimits
	limits.GrantsPerSession = uint32(locks)
	commands = append(commands, &lockcmd.SetLimits{Limits: limits})
	for i := range locks {
		commands = append(commands, &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: "jobs/" + strconv.Itoa(i), Mode: lockcmd.X}},
		})
	}
	table.Apply(lockcmd.Batch{Index: 7, Stamp: 1000, Commands: commands})
	return Source{Table: table, Time: time.Now(), Description: "test"}
}

// testIn2027 runs test in virtual time, with a clock from which a recovery can choose an epoch.
func testIn2027(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		test(t)
	})
}

func mustRun(t *testing.T, src Source, opts Options) *Report {
	t.Helper()
	report, err := Run(t.Context(), src, opts)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// HF-23.1, HF-23.2, HF-23.3: the blocks are written, and a second recovery does not shorten them.
func TestRecoverTwiceInPlace(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		const locks = 3000 // more than one batch of deferred work
		dir := memdir.New(t)
		first := mustRun(t, newSource(locks), Options{Dir: dir, Grace: DefaultGrace})
		if first.Grants != locks || first.Blocked != locks || first.BlockedFor != time.Minute || len(first.Warnings) != 1 {
			t.Errorf("first report: %+v", first)
		}
		src, state, err := ReadDir(t.Context(), dir, encryption.KeySource{}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := invariant.Check(src.Table); err != nil || state.Incarnation != first.Incarnation || src.Table.Status().Grants != 0 {
			t.Fatalf("read back %+v with status %+v: %v", state, src.Table.Status(), err)
		}
		second := mustRun(t, src, Options{Dir: dir, Replace: true})
		if second.Epoch <= first.Epoch || second.Grace != DefaultGrace || second.Blocked != locks || second.BlockedFor != time.Minute {
			t.Errorf("second report: %+v", second)
		}
		if !strings.Contains(strings.Join(second.Warnings, " "), "cannot be shortened here. Once the node runs, `holdfast cluster end-grace`") {
			t.Errorf("the warnings %q do not explain the grace period", second.Warnings)
		}
		if _, old, err := ReadDir(t.Context(), second.MovedTo, encryption.KeySource{}, 0); err != nil || old.NodeID != first.NodeID {
			t.Errorf("the replaced node is %+v (%v), want %s", old, err, first.NodeID)
		}
	})
}

// HF-6.2, HF-23.4: consecutive restores of one state differ although they share nothing.
func TestConsecutiveRecoveriesDiffer(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		a, b := newSource(1), newSource(1)
		first, second := mustRun(t, a, Options{Dir: memdir.New(t)}), mustRun(t, b, Options{Dir: memdir.New(t)})
		if second.Epoch <= first.Epoch || second.FirstToken-first.FirstToken < lockcmd.MaxTokenRate+lockcmd.MaxTokenBurst {
			t.Errorf("first tokens are %d and %d", first.FirstToken, second.FirstToken)
		}
		if id := a.Table.NthSessionID(2); id == b.Table.NthSessionID(2) {
			t.Errorf("both incarnations will open session %d", id)
		}
	})
}

// HF-23.4, HF-23.6: of two simultaneous recoveries, the one that survives does not have lower tokens.
// HF-6.3: even the highest epoch has tokens of 16 digits, and room for a century of them below 2^53.
func TestRecoveriesToOneEpochDiffer(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		run := func() *Report {
			src := newSource(1)
			report := mustRun(t, src, Options{Dir: memdir.New(t), Epoch: lockcmd.MaxEpoch, AllowFutureEpoch: true, DryRun: true})
			effects := src.Table.Apply(lockcmd.Batch{Index: 9, Stamp: 1000, Commands: []lockcmd.Command{
				&lockcmd.OpenSession{Namespace: "default", TTL: 60_000},
				&lockcmd.Acquire{Caller: lockcmd.Caller{Session: src.Table.NthSessionID(2)}, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}},
			}})
			if got := int64(effects.Results[1].Grant.Token); got != report.FirstToken {
				t.Fatalf("got token %d, but the report says %d", got, report.FirstToken)
			}
			if century := int64(100 * 366 * 24 * 3600 * lockcmd.MaxTokenRate); report.FirstToken < 1e15 || report.FirstToken+century >= 1<<53 {
				t.Fatalf("the first token is %d", report.FirstToken)
			}
			return report
		}
		equal := 0
		for range 20 {
			a, b := run(), run()
			if b.Supersedes(a.Incarnation) {
				a, b = b, a
			}
			if !a.Supersedes(b.Incarnation) || a.FirstToken < b.FirstToken {
				t.Fatalf("%v starts at token %d, and %v at %d", a.Incarnation, a.FirstToken, b.Incarnation, b.FirstToken)
			}
			if a.FirstToken == b.FirstToken {
				equal++
			}
		}
		if equal > 1 {
			t.Errorf("%d of 20 pairs of recoveries start at the same token", equal)
		}
	})
}

func TestReservedEpochIsSkipped(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		var tried []uint32
		report := mustRun(t, newSource(0), Options{Dir: memdir.New(t), Reserve: func(_ context.Context, epoch uint32) error {
			tried = append(tried, epoch)
			if len(tried) == 1 {
				return ErrEpochTaken
			}
			return nil
		}})
		if len(tried) != 2 || report.Epoch != tried[0]+1 {
			t.Errorf("chose epoch %d after trying %v", report.Epoch, tried)
		}
	})
}

// HF-23.5
func TestRunWritesNothing(t *testing.T) {
	testIn2027(t, func(t *testing.T) {
		dir := memdir.New(t)
		reserve := func(context.Context, uint32) error { return errors.New("unexpected reservation") }
		mustRun(t, newSource(1), Options{Dir: filepath.Join(dir, "new"), DryRun: true, Reserve: reserve})
		if _, err := Run(t.Context(), newSource(1), Options{Dir: dir, Grace: -1}); err == nil || !strings.Contains(err.Error(), "--grace") {
			t.Errorf("negative grace period: %v", err)
		}
		if err := os.WriteFile(filepath.Join(dir, "notes"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var start *datadir.StartError
		if _, err := Run(t.Context(), newSource(1), Options{Dir: dir, Reserve: reserve}); !errors.As(err, &start) || start.Failure != datadir.NotEmpty {
			t.Errorf("non-empty target: %v", err)
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("the directory contains %v", entries)
		}
	})
}

// HF-23.4
func TestChooseEpoch(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(epochOriginUnix+seconds, 0) }
	for name, c := range map[string]struct {
		now, saved   int64
		source, want uint32
		opts         Options
		message      string // of the error if want is 0, otherwise of the warning
	}{
		"clock":                   {now: 1000, saved: 900, want: 1000},
		"small skew":              {now: 1000, saved: 1050, want: 1000},
		"source in this second":   {now: 1000, saved: 1000, source: 1000, want: 1001},
		"known epoch ahead":       {now: 1000, saved: 900, opts: Options{KnownEpoch: 5000}, message: "at least 5001"},
		"flag ahead":              {now: 1000, saved: 900, opts: Options{Epoch: 5000}, message: "--epoch 5000 is ahead"},
		"flag ahead, allowed":     {now: 1000, saved: 900, opts: Options{Epoch: 5000, AllowFutureEpoch: true}, want: 5000, message: "is ahead"},
		"source ahead":            {now: 1000, saved: 900, source: 5000, message: "at least 5001"},
		"source ahead, no epoch":  {now: 1000, saved: 900, source: 5000, opts: Options{AllowFutureEpoch: true}, message: "at least 5001"},
		"Unix time, old backup":   {now: 1e8, saved: 900, opts: Options{Epoch: epochOriginUnix + 1e8}, message: "is ahead"},
		"Unix time, slow clock":   {now: 10, saved: 900, opts: Options{Epoch: epochOriginUnix}, message: "is ahead"},
		"flag with a slow clock":  {now: 10, saved: 900, opts: Options{Epoch: 1000}, want: 1000, message: "depends on --epoch"},
		"flag behind":             {now: 1000, saved: 900, opts: Options{Epoch: 5}, want: 1000},
		"clock before the state":  {now: 1000, saved: 2000, message: "before the state was saved"},
		"clock not set":           {now: -epochOriginUnix, saved: 900, message: "not between 2026 and 2152"},
		"clock far ahead":         {now: 1e9, saved: 900, message: "more than a year"},
		"flag replaces the clock": {now: 1e9, saved: 900, opts: Options{Epoch: 1000}, want: 1000, message: "depends on --epoch"},
		"flag below the source":   {now: 1e9, saved: 900, source: 800, opts: Options{Epoch: 800}, message: "at least 801"},
		"flag too large":          {now: 1000, saved: 900, opts: Options{Epoch: lockcmd.MaxEpoch + 1}, message: "exceeds the limit"},
		"after a century":         {now: 3.2e9, saved: 3.2e9, want: 3.2e9},
		"clock beyond the range":  {now: 1e10, saved: 1e10, message: "not between 2026 and 2152"},

		// The lowest --epoch that the source accepts would repeat the tokens that were issued after it was saved.
		"lowest flag, source ahead": {
			now: 1000, saved: 900, source: 5000, opts: Options{Epoch: 5001, AllowFutureEpoch: true}, want: 5051, message: "is ahead",
		},
		"lowest flag, no clock":    {now: -epochOriginUnix, saved: 900, source: 100, opts: Options{Epoch: 101}, want: 900, message: "depends on --epoch"},
		"lowest flag, fast clock":  {now: 1e9, saved: 900, source: 100, opts: Options{Epoch: 101}, want: 900, message: "depends on --epoch"},
		"lowest flag, fast source": {now: 1000, saved: 1e9, source: 100, opts: Options{Epoch: 101}, want: 1000, message: "depends on --epoch"},
	} {
		table := locktable.New()
		table.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.Recover{Epoch: c.source}}})
		got, warnings, err := chooseEpoch(at(c.now), Source{Table: table, Time: at(c.saved)}, c.opts)
		message := strings.Join(warnings, " ")
		if err != nil {
			message = err.Error()
		}
		if got != c.want || !strings.Contains(message, c.message) || c.message == "" && message != "" {
			t.Errorf("%s: got epoch %d and %q, want %d and %q", name, got, message, c.want, c.message)
		}
	}
}
