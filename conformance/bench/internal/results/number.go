package results

import (
	"math"
	"slices"
	"strconv"
)

// Number formats v with three significant digits, or from 1,000 up as an integer with separators.
func Number(v float64) string {
	switch a := math.Abs(v); {
	case a >= 1000:
		return groupThousands(int64(math.Round(v)))
	case a >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a >= 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	case a >= 1:
		return strconv.FormatFloat(v, 'f', 2, 64)
	default:
		return strconv.FormatFloat(v, 'g', 3, 64)
	}
}

func groupThousands(n int64) string {
	text := strconv.FormatInt(n, 10)
	sign := ""
	if n < 0 {
		sign, text = "-", text[1:]
	}
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return sign + text
}

// Median returns the median of values, or 0 if there are none.
func Median(values ...float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// Spread returns (max - min) / median, or 0 if the median is 0.
func Spread(values ...float64) float64 {
	median := Median(values...)
	if median == 0 {
		return 0
	}
	return (slices.Max(values) - slices.Min(values)) / median
}
