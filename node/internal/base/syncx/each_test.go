package syncx

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The calls run at once, and the results keep the order of the items, not that of the returns.
func TestMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, delays := time.Now(), []time.Duration{3, 1, 2}
		got := Map(delays, func(d time.Duration) time.Duration {
			time.Sleep(d)
			return time.Since(began)
		})
		if !slices.Equal(got, delays) {
			t.Errorf("got returns after %v, want %v", got, delays)
		}
	})
}

// An error keeps its item's position, and the slower calls still finish.
func TestTryMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errZero := errors.New("zero")
		got, errs := TryMap([]int{2, 0, 3}, func(n int) (int, error) {
			if n == 0 {
				return 0, errZero
			}
			time.Sleep(time.Second)
			return 6 / n, nil
		})
		want, wantErrs := []int{3, 0, 2}, []error{nil, errZero, nil}
		if !slices.Equal(got, want) || !slices.Equal(errs, wantErrs) {
			t.Errorf("got %v, %v, want %v, %v", got, errs, want, wantErrs)
		}
	})
}
