// Package stats summarizes the rounds and samples of the benchmarks.
package stats

import "slices"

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
