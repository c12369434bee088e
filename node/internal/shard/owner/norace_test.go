//go:build integration && !race

package owner

// underRace reports whether the race detector is on. See race_test.go.
const underRace = false
