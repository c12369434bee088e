//go:build race

package harness

// UnderRace returns its second argument under the race detector, and its first otherwise. With the
// detector, Pebble runs extra checks and large data sets take minutes.
func UnderRace[T any](_, few T) T { return few }
