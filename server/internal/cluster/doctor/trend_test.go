package doctor

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// HF-26.12: the capacity is 1,000, and each case is observed for three days or until it is reached.
func TestForecast(t *testing.T) {
	const capacity = 1000
	leak := func(full time.Duration) func(time.Duration) float64 {
		return func(at time.Duration) float64 { return 500 + 500*float64(at)/float64(full) }
	}
	sawtooth := func(period time.Duration) func(time.Duration) float64 {
		return func(at time.Duration) float64 { return 500 + 300*float64(at%period)/float64(period) }
	}
	random := rand.New(rand.NewPCG(1, 2))
	for name, test := range map[string]struct {
		usage func(time.Duration) float64
		from  time.Duration // when to start comparing
		full  time.Duration // 0 if there must be no forecast
	}{
		"level":         {usage: func(time.Duration) float64 { return 990 }},
		"one jump":      {usage: func(at time.Duration) float64 { return 100 + 800*min(math.Floor(at.Hours()/10), 1) }},
		"noise":         {usage: func(time.Duration) float64 { return 500 + 100*random.Float64() }},
		"fast sawtooth": {usage: sawtooth(7 * time.Second)},
		// The first tooth looks like a leak.
		"sawtooth of 45 s":  {usage: sawtooth(45 * time.Second)},
		"sawtooth of 5 min": {usage: sawtooth(5 * time.Minute), from: 6 * time.Minute},
		"sawtooth of 1 h":   {usage: sawtooth(time.Hour), from: 65 * time.Minute},
		"sawtooth of 8 h":   {usage: sawtooth(8 * time.Hour), from: 9 * time.Hour},
		"stopped leak":      {usage: func(at time.Duration) float64 { return leak(2 * time.Hour)(min(at, time.Hour)) }, from: 90 * time.Minute},
		"fast leak":         {usage: leak(20 * time.Minute), from: time.Minute, full: 20 * time.Minute},
		"slow leak":         {usage: leak(6 * day), from: day, full: 6 * day},
		"leak below a sawtooth": {
			usage: func(at time.Duration) float64 { return leak(5*time.Hour)(at) + sawtooth(time.Minute)(at)/100 - 5 },
			from:  minHistory, full: 5 * time.Hour,
		},
	} {
		var history trend
		for at := time.Duration(0); at < 3*day && test.usage(at) < 0.95*capacity || test.full == 0 && at < 3*day; at += 2 * time.Second {
			used := test.usage(at)
			history.add(now.Add(at), used)
			if at < test.from || at%(14*time.Second) != 0 {
				continue
			}
			got, want := history.forecast(capacity-used), max(test.full-at, 0)
			if want == 0 && got.Window != 0 || want > 0 && (!got.isUrgent() || got.Remaining > want*11/10 || got.Remaining < want*3/4) {
				t.Errorf("%s, after %v: got %+v, want %v", name, at, got, want)
				break
			}
		}
	}
}
