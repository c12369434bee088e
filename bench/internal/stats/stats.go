// Package stats summarizes the rounds and samples of the benchmarks.
package stats

import (
	"math"
	"slices"
)

// A Number is a rate, a count or a duration.
type Number interface{ ~int | ~int64 | ~float64 }

// Spread returns the median, minimum and maximum of v, or zeros if v is empty. The median of an
// even number of values is the mean of the middle two.
func Spread[T Number](v []T) (median, low, high T) {
	if len(v) == 0 {
		return 0, 0, 0
	}
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2, v[0], v[len(v)-1]
}

// Median returns the first result of Spread.
func Median[T Number](v []T) T {
	median, _, _ := Spread(v)
	return median
}

// Percentile returns the smallest value that p percent of v do not exceed, or zero if v is empty. p is
// 1 to 100.
func Percentile[T Number](v []T, p int) T {
	if len(v) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(v))[(len(v)*p+99)/100-1]
}

// PairedRatio returns the geometric mean of a[i]/b[i], and its 95% confidence interval. It needs at least two
// pairs of positive values.
func PairedRatio(a, b []float64) (mean, low, high float64) {
	// These are the quantiles of Student's t for 1 to 10 degrees of freedom. For more, the last is a little too wide.
	quantiles := []float64{12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228}
	n := float64(len(a))
	var center, squares float64
	for i := range a {
		center += math.Log(a[i]/b[i]) / n
	}
	for i := range a {
		deviation := math.Log(a[i]/b[i]) - center
		squares += deviation * deviation
	}
	margin := quantiles[min(len(a)-1, len(quantiles))-1] * math.Sqrt(squares/(n-1)/n)
	return math.Exp(center), math.Exp(center - margin), math.Exp(center + margin)
}
