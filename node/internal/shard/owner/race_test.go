//go:build integration && race

package owner

// underRace reports whether the race detector is on. It slows every step, and has nothing to find
// in the model, which runs in one goroutine.
const underRace = true
