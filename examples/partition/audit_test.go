//go:build unix

package main

import (
	"errors"
	"testing"
)

// The audit detects two processes that handled a customer at once, a token that decreased or that
// two processes shared, and a booking that was lost or duplicated.
func TestCheck(t *testing.T) {
	first := booking{Balance: 1, By: "app-1", Token: 5, Began: 10, Ended: 20}
	for name, c := range map[string]struct {
		next   booking
		failed int
		want   error
	}{
		"Same":        {next: booking{2, "app-1", 5, 20, 30}},
		"Next":        {next: booking{2, "app-2", 6, 21, 30}},
		"FailedRan":   {next: booking{3, "app-2", 6, 21, 30}, failed: 1},
		"FailedNot":   {next: booking{2, "app-2", 6, 21, 30}, failed: 1},
		"AtOnce":      {next: booking{2, "app-2", 6, 19, 30}, want: errTwo},
		"Within":      {next: booking{2, "app-2", 6, 12, 15}, want: errTwo},
		"TokenBack":   {next: booking{2, "app-2", 4, 21, 30}, want: errTwo},
		"TokenOfTwo":  {next: booking{2, "app-2", 5, 21, 30}, want: errTwo},
		"Lost":        {next: booking{1, "app-2", 6, 21, 30}, want: errTwo},
		"BookedTwice": {next: booking{3, "app-2", 6, 21, 30}, want: errTwo},
	} {
		if _, err := check([]booking{c.next, first}, c.failed); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
