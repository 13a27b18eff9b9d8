package results

import (
	"cmp"
	"math"
	"slices"
)

// Sample is the result of one timed interval.
type Sample struct {
	PerSecond float64 // throughput
	P50       float64 // median latency in milliseconds
	CPU       float64 // server CPU time per operation in microseconds
}

// Interleaved compares one or more subjects with a reference by alternating between them, so that
// drift in machine speed cancels out of the ratios.
//
// With subjects A and B and reference R, two rounds run as R A R B R A R B R. Each subject sample
// is paired with the mean of its two neighbors. If R drops from 100 to 80 and A measures 45 in
// between, the ratio for that round is 45/90.
type Interleaved struct{ rounds [][]round } // indexed by subject

type round struct{ subject, reference Sample }

// Measure adds rounds. Every call must pass the same subjects in the same order.
func (t *Interleaved) Measure(rounds int, reference func() (Sample, error), subjects ...func() (Sample, error)) error {
	if t.rounds == nil {
		t.rounds = make([][]round, len(subjects))
	}
	before, err := reference()
	if err != nil {
		return err
	}
	for range rounds {
		for i, measure := range subjects {
			value, err := measure()
			if err != nil {
				return err
			}
			after, err := reference()
			if err != nil {
				return err
			}
			mean := Sample{(before.PerSecond + after.PerSecond) / 2, (before.P50 + after.P50) / 2, (before.CPU + after.CPU) / 2}
			t.rounds[i] = append(t.rounds[i], round{value, mean})
			before = after
		}
	}
	return nil
}

// slowRoundFactor is the fraction of the upper-quartile speed below which a round is discarded.
const slowRoundFactor = 0.7

// WithoutSlowRounds returns a copy without unusually slow rounds, which in serial workloads
// indicate that another process was using the disk. A round's speed is the geometric mean of the
// throughput of both sides, so the filter favors neither.
func (t *Interleaved) WithoutSlowRounds() *Interleaved {
	filtered, speed := &Interleaved{}, func(t round) float64 { return math.Sqrt(t.subject.PerSecond * t.reference.PerSecond) }
	for _, rounds := range t.rounds {
		sorted := slices.SortedFunc(slices.Values(rounds), func(a, b round) int { return cmp.Compare(speed(b), speed(a)) })
		upperQuartile := speed(sorted[len(sorted)/4])
		filtered.rounds = append(filtered.rounds, slices.DeleteFunc(sorted,
			func(t round) bool { return speed(t) < slowRoundFactor*upperQuartile }))
	}
	return filtered
}

// Comparison holds the median of each side and the Hodges-Lehmann estimate of subject/reference.
type Comparison struct {
	Subject   float64 `json:"subject"`
	Reference float64 `json:"reference"`
	Ratio     float64 `json:"ratio"`
	Margin    float64 `json:"margin"` // two standard errors as a fraction of Ratio; 0 if unknown
}

// Throughput compares the throughput of subject i with the reference.
func (t *Interleaved) Throughput(i int) Comparison {
	return t.compare(i, func(s Sample) float64 { return s.PerSecond })
}

// Latency compares the median latency of subject i with the reference.
func (t *Interleaved) Latency(i int) Comparison {
	return t.compare(i, func(s Sample) float64 { return s.P50 })
}

// CPU compares the CPU time per operation of subject i with the reference.
func (t *Interleaved) CPU(i int) Comparison {
	return t.compare(i, func(s Sample) float64 { return s.CPU })
}

func (t *Interleaved) compare(i int, value func(Sample) float64) Comparison {
	var subjects, references, ratios []float64
	for _, r := range t.rounds[i] {
		subject, reference := value(r.subject), value(r.reference)
		subjects, references, ratios = append(subjects, subject), append(references, reference), append(ratios, subject/reference)
	}
	return Comparison{Median(subjects...), Median(references...), hodgesLehmann(ratios), margin(ratios)}
}

// hodgesLehmann returns the median of the pairwise geometric means. Like the plain median it
// resists outliers, but it needs only about two thirds as many rounds for the same precision.
func hodgesLehmann(ratios []float64) float64 {
	var means []float64
	for i, a := range ratios {
		for _, b := range ratios[i:] {
			means = append(means, math.Sqrt(a*b))
		}
	}
	return Median(means...)
}

// margin returns two relative standard errors of hodgesLehmann(ratios), or 0 if there are fewer
// than three ratios or one is invalid.
func margin(ratios []float64) float64 {
	n := float64(len(ratios))
	if n < 3 {
		return 0
	}
	sum, squares := 0.0, 0.0
	for _, r := range ratios {
		if r <= 0 || math.IsNaN(r) || math.IsInf(r, 0) { // one side completed no operations
			return 0
		}
		l := math.Log(r)
		sum, squares = sum+l, squares+l*l
	}
	deviation := math.Sqrt(max(0, squares-sum*sum/n) / (n - 1))
	const errorFactor = 1.03 // standard error relative to that of the mean
	return 2 * errorFactor * deviation / math.Sqrt(n)
}

// CompareThroughput interleaves two functions that each return a rate.
func CompareThroughput(rounds int, subject, reference func() (float64, error)) (Comparison, error) {
	rate := func(measure func() (float64, error)) func() (Sample, error) {
		return func() (Sample, error) {
			perSecond, err := measure()
			return Sample{PerSecond: perSecond}, err
		}
	}
	t := &Interleaved{}
	if err := t.Measure(rounds, rate(reference), rate(subject)); err != nil {
		return Comparison{}, err
	}
	return t.Throughput(0), nil
}
