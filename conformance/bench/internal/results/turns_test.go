package results

import (
	"errors"
	"testing"
)

// A machine that gets slower from one measurement to the next changes no ratio.
func TestTurnsTakeTheMachineOut(t *testing.T) {
	speed := 100.0
	measure := func(of float64) func() (float64, error) {
		return func() (float64, error) { speed -= 5; return speed * of, nil }
	}
	c, err := InTurns(3, measure(0.5), measure(1))
	if err != nil || c.Ratio != 0.5 {
		t.Errorf("%+v, %v", c, err)
	}
	broken := errors.New("broken")
	if _, err := InTurns(3, func() (float64, error) { return 0, broken }, measure(1)); !errors.Is(err, broken) {
		t.Errorf("%v", err)
	}
}

func TestMiddleDoesNotFollowOneRound(t *testing.T) {
	for _, wrong := range []float64{0, 1000} {
		if got := middle([]float64{0.9, 1, wrong, 1, 1.1}); got < 0.9 || got > 1.1 {
			t.Errorf("beside a round of %v: %v", wrong, got)
		}
	}
	if got := middle([]float64{0.5, 2}); got != 1 {
		t.Errorf("half and twice as much: %v", got)
	}
}

// Rounds in which something else had the disk are left out, and where ratios lie far apart their middle is unsure.
func TestQuietTurns(t *testing.T) {
	quiet := turn{Sample{PerSecond: 100}, Sample{PerSecond: 100}}
	busy := turn{Sample{PerSecond: 90}, Sample{PerSecond: 30}}
	turns := Turns{of: [][]turn{{busy, quiet, busy, quiet, quiet, busy}}}
	if c := turns.Quiet().Rates(0); c != (Compared{Ours: 100, Theirs: 100, Ratio: 1}) {
		t.Errorf("quiet rounds: %+v", c)
	}
	if c := turns.Rates(0); c.Chance < 0.3 {
		t.Errorf("ratios of 1 and 3, and the middle is sure: %+v", c)
	}
	if c := (&Turns{of: [][]turn{{busy}}}).Rates(0); c.Ratio != 3 || c.Chance != 0 {
		t.Errorf("of a single round nobody knows: %+v", c)
	}
}
