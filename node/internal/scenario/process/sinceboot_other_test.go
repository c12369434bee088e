//go:build integration && !linux

package process_test

import "time"

// sinceBoot reads a clock that is the same in all processes. Outside Linux that is the wall clock,
// which can be stepped.
func sinceBoot() time.Duration { return time.Duration(time.Now().UnixNano()) }
