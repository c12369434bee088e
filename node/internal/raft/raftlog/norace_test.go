//go:build !race

package raftlog

// underRace returns n, because the race detector is off. See race_test.go.
func underRace[T any](n, _ T) T { return n }
