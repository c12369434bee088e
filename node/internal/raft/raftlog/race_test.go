//go:build race

package raftlog

// underRace returns few, because the race detector is on and finds little in a single goroutine.
func underRace[T any](_, few T) T { return few }
