package results

import (
	"errors"
	"testing"
)

func TestInterleavingCancelsDrift(t *testing.T) {
	speed := 100.0
	measure := func(factor float64) func() (float64, error) {
		return func() (float64, error) { speed -= 5; return speed * factor, nil }
	}
	c, err := CompareThroughput(3, measure(0.5), measure(1))
	if err != nil || c.Ratio != 0.5 {
		t.Errorf("got %+v, %v, want ratio 0.5", c, err)
	}
	errInjected := errors.New("broken")
	if _, err := CompareThroughput(3, func() (float64, error) { return 0, errInjected }, measure(1)); !errors.Is(err, errInjected) {
		t.Errorf("got %v, want the subject's error", err)
	}
}

func TestHodgesLehmannResistsOutliers(t *testing.T) {
	for _, outlier := range []float64{0, 1000} {
		if got := hodgesLehmann([]float64{0.9, 1, outlier, 1, 1.1}); got < 0.9 || got > 1.1 {
			t.Errorf("with outlier %v: got %v, want 0.9 to 1.1", outlier, got)
		}
	}
	if got := hodgesLehmann([]float64{0.5, 2}); got != 1 {
		t.Errorf("ratios 0.5 and 2: got %v, want 1", got)
	}
}

func TestSlowRoundFilterAndMargin(t *testing.T) {
	normal := round{Sample{PerSecond: 100}, Sample{PerSecond: 100}}
	slow := round{Sample{PerSecond: 90}, Sample{PerSecond: 30}}
	rounds := Interleaved{rounds: [][]round{{slow, normal, slow, normal, normal, slow}}}
	if c := rounds.WithoutSlowRounds().Throughput(0); c != (Comparison{Subject: 100, Reference: 100, Ratio: 1}) {
		t.Errorf("without slow rounds: got %+v, want ratio 1", c)
	}
	if c := rounds.Throughput(0); c.Margin < 0.3 {
		t.Errorf("ratios 1 and 3: got %+v, want a margin of at least 0.3", c)
	}
	if c := (&Interleaved{rounds: [][]round{{slow}}}).Throughput(0); c.Ratio != 3 || c.Margin != 0 {
		t.Errorf("single round: got %+v, want ratio 3 and no margin", c)
	}
}
