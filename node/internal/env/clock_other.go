//go:build !linux

package env

import "time"

// newSystemClock uses Go's monotonic clock. These systems have no boot clock that runs through
// suspend and supports timers, so a suspended machine may trust a lease for too long. Use them for
// development only.
func newSystemClock() (*Virtual, error) { return NewVirtual(time.Now()), nil }
