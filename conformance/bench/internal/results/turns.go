package results

import (
	"cmp"
	"math"
	"slices"
)

// Sample is what one measurement gave.
type Sample struct {
	PerSecond float64 // how often it was done
	P50       float64 // ms that it took
	CPU       float64 // us that the servers needed for it
}

// Turns is what some did in turns with another one, theirs, round by round. Whatever makes the machine slower for some
// seconds is in both sides, and goes out of the ratio.
type Turns struct{ of [][]turn }

type turn struct{ ours, theirs Sample }

// Take measures some rounds more. All of ours are in each round, so that a bad minute of the machine meets one round of
// each, and not all rounds of one. Each stands between two measurements of theirs, and is compared with the mean.
func (t *Turns) Take(rounds int, theirs func() (Sample, error), ours ...func() (Sample, error)) error {
	if t.of == nil {
		t.of = make([][]turn, len(ours))
	}
	before, err := theirs()
	if err != nil {
		return err
	}
	for range rounds {
		for i, measure := range ours {
			value, err := measure()
			if err != nil {
				return err
			}
			after, err := theirs()
			if err != nil {
				return err
			}
			beside := Sample{(before.PerSecond + after.PerSecond) / 2, (before.P50 + after.P50) / 2, (before.CPU + after.CPU) / 2}
			t.of[i] = append(t.of[i], turn{value, beside})
			before = after
		}
	}
	return nil
}

// disturbed is how slow both sides of a round are, beside those of a good one, if others had the disk.
const disturbed = 0.7

// Quiet leaves out the rounds that were disturbed. Who does one thing after the other on a disk that others use as well
// waits for them, and how long is a matter of the minute. A round is good if three quarters were slower.
func (t *Turns) Quiet() *Turns {
	quiet, speed := &Turns{}, func(t turn) float64 { return math.Sqrt(t.ours.PerSecond * t.theirs.PerSecond) }
	for _, turns := range t.of {
		best := slices.SortedFunc(slices.Values(turns), func(a, b turn) int { return cmp.Compare(speed(b), speed(a)) })
		good := speed(best[len(best)/4])
		quiet.of = append(quiet.of, slices.DeleteFunc(best, func(t turn) bool { return speed(t) < disturbed*good }))
	}
	return quiet
}

// Compared is what came of two sides: the medians of each, and the middle of their ratios.
type Compared struct {
	Ours   float64 `json:"ours"`
	Theirs float64 `json:"theirs"`
	Ratio  float64 `json:"ratio"`
	Chance float64 `json:"chance"` // how far the ratio may be from that of endless rounds, as a part of it; 0: unknown
}

// Rates compares how often something was done.
func (t *Turns) Rates(i int) Compared {
	return t.compare(i, func(s Sample) float64 { return s.PerSecond })
}

// Times compares how long it took.
func (t *Turns) Times(i int) Compared { return t.compare(i, func(s Sample) float64 { return s.P50 }) }

// Costs compares what the servers needed.
func (t *Turns) Costs(i int) Compared { return t.compare(i, func(s Sample) float64 { return s.CPU }) }

func (t *Turns) compare(i int, by func(Sample) float64) Compared {
	var ours, theirs, ratios []float64
	for _, turn := range t.of[i] {
		our, their := by(turn.ours), by(turn.theirs)
		ours, theirs, ratios = append(ours, our), append(theirs, their), append(ratios, our/their)
	}
	return Compared{Median(ours...), Median(theirs...), middle(ratios), chance(ratios)}
}

// middle is the median of the geometric means of all pairs (Hodges and Lehmann). Like the median it does not follow a
// few rounds that went wrong, and it needs two thirds of the rounds to be as sure.
func middle(ratios []float64) float64 {
	var means []float64
	for i, a := range ratios {
		for _, b := range ratios[i:] {
			means = append(means, math.Sqrt(a*b))
		}
	}
	return Median(means...)
}

// chance is two standard errors of the middle.
func chance(ratios []float64) float64 {
	n := float64(len(ratios))
	if n < 3 {
		return 0
	}
	sum, squares := 0.0, 0.0
	for _, r := range ratios {
		if r <= 0 || math.IsNaN(r) || math.IsInf(r, 0) { // one side has done nothing
			return 0
		}
		l := math.Log(r)
		sum, squares = sum+l, squares+l*l
	}
	deviation := math.Sqrt(max(0, squares-sum*sum/n) / (n - 1))
	const ofMiddle = 1.03 // times that of the mean
	return 2 * ofMiddle * deviation / math.Sqrt(n)
}

// InTurns compares the rates of two.
func InTurns(rounds int, ours, theirs func() (float64, error)) (Compared, error) {
	rate := func(measure func() (float64, error)) func() (Sample, error) {
		return func() (Sample, error) {
			perSecond, err := measure()
			return Sample{PerSecond: perSecond}, err
		}
	}
	t := &Turns{}
	if err := t.Take(rounds, rate(theirs), rate(ours)); err != nil {
		return Compared{}, err
	}
	return t.Rates(0), nil
}
