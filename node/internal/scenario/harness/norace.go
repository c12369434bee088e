//go:build !race

package harness

// UnderRace returns its second argument under the race detector, and its first otherwise.
func UnderRace[T any](n, _ T) T { return n }
