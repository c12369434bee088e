//go:build !linux

package process_test

import "time"

// sinceBoot is a clock that all processes read alike: here the date, which somebody may set.
func sinceBoot() time.Duration { return time.Duration(time.Now().UnixNano()) }
