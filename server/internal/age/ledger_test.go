package age

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// The age never exceeds the running time since the write, and is at most 1/32 below it.
func TestAgeIsRunningTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 2))
		l := New()
		var running time.Duration
		var written []time.Duration
		for position := range uint64(5000) {
			l.Observe(position)
			written = append(written, running)
			d := time.Duration(rng.Int64N(int64(time.Second) << rng.IntN(12)))
			time.Sleep(d)
			running += d
			if rng.IntN(200) == 0 {
				data := l.Encode()
				time.Sleep(400 * 24 * time.Hour) // downtime, or a clock that is wrong at the next start
				var err error
				if l, err = Decode(data); err != nil {
					t.Fatal(err)
				}
			}
			p := rng.Uint64N(position + 1)
			if got, want := l.Age(p), running-written[p]; got > want || got < want-want/precision {
				t.Fatalf("age of %d at %d = %v, want %v or slightly less", p, position, got, want)
			}
		}
		if len(l.marks) > 500 {
			t.Errorf("%d marks, want at most 500", len(l.marks))
		}
	})
}

func TestRewrittenPositionsAreNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.Observe(10)
		time.Sleep(time.Hour)
		l.Observe(4)
		l.Observe(10)
		time.Sleep(time.Minute)
		for position, want := range map[uint64]time.Duration{4: 61 * time.Minute, 5: time.Minute, 11: 0} {
			if got := l.Age(position); got != want {
				t.Errorf("age of %d = %v, want %v", position, got, want)
			}
		}
	})
}

func TestNoPositionIsOlderThanItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.ObserveAged(1, time.Hour)
		l.ObserveAged(2, 9*time.Hour)
		l.ObserveAged(3, -time.Hour)
		for position, want := range map[uint64]time.Duration{1: time.Hour, 2: time.Hour, 3: 0} {
			if got := l.Age(position); got != want {
				t.Errorf("age of %d = %v, want %v", position, got, want)
			}
		}
	})
}

func TestFileSurvivesRestartAndIgnoresDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, logger := filepath.Join(t.TempDir(), "ages"), slog.New(slog.DiscardHandler)
		check := func(want time.Duration) {
			t.Helper()
			f := Open(path, logger)
			defer f.Close()
			if got := f.Age(7); got != want {
				t.Errorf("age = %v, want %v", got, want)
			}
		}
		f := Open(path, logger)
		f.Observe(7)
		time.Sleep(90 * time.Second)
		check(time.Minute) // what a crash would leave
		f.Close()
		check(90 * time.Second)

		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, bytes.Replace(data, []byte(`"now_ns":9`), []byte(`"now_ns":99`), 1), 0o600); err != nil {
			t.Fatal(err)
		}
		check(0)
	})
}

func TestDecodeVersion1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, err := os.ReadFile("testdata/v1.ages")
		if err != nil {
			t.Fatal(err)
		}
		l, err := Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		if l.Age(7) != 90*time.Second || l.Age(8) != 30*time.Second || !bytes.Equal(l.Encode(), data) {
			t.Errorf("decoded %s, want %s", l.Encode(), data)
		}
	})
}
