//go:build race

package fsm

// underRace returns few, because the race detector is on. It makes the state machine ten times
// slower and finds little in a single goroutine.
func underRace[T any](_, few T) T { return few }
