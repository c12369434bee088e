//go:build integration

package stats

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestSpread: the median of rounds is the middle one, or the mean of the middle two, whatever their order.
func TestSpread(t *testing.T) {
	for _, c := range []struct{ in, want []float64 }{
		{[]float64{3, 1, 2}, []float64{2, 1, 3}}, {[]float64{4, 1, 3, 2}, []float64{2.5, 1, 4}}, {[]float64{5}, []float64{5, 5, 5}}, {nil, []float64{0, 0, 0}},
	} {
		median, low, high := Spread(c.in)
		if diff := cmp.Diff(c.want, []float64{median, low, high}); diff != "" {
			t.Errorf("%v: %s", c.in, diff)
		}
	}
}

// The ratios 1, 2 and 4 have the logarithms 0, 1 and 2 to the base 2, whose standard error is the root of a third.
func TestPairedRatio(t *testing.T) {
	mean, low, high := PairedRatio([]float64{3, 10, 28}, []float64{3, 5, 7})
	if got, want := fmt.Sprintf("%.2f %.2f %.2f", mean, low, high), "2.00 0.36 11.19"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
