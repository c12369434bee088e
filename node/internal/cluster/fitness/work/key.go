package work

import (
	"slices"
	"time"
)

const (
	// minProof is how long a run must last to count as working. It covers a timeout of 10 s.
	minProof = 10500 * time.Millisecond
	// maxTimeout is the longest failed run that is taken for a timeout. The next run must outlast such a run.
	maxTimeout = time.Minute
)

// A state describes a key on one node. A key with several callbacks has the highest of their states.
type state uint8

const (
	finished  state = iota // the run has returned nil
	lasting                // the run has lasted long enough
	young                  // the first run is too young to tell
	unstarted              // the first run waits for its turn
	failing                // a run has failed, and no run has worked since
)

// A key is a task, or the callbacks for one shard or partition.
type key struct {
	id, unit uint64
	state    state
	began    time.Time // of the latest run
	streak   *streak   // nil if no run has failed
}

// A streak is a series of failed runs. It is immutable.
type streak struct {
	since     time.Time // when the key stopped working
	lastBegan time.Time
	lastEnded time.Time
}

// proof returns how long the next run must last.
func (s *streak) proof() time.Duration {
	if s == nil || s.lastEnded.Sub(s.lastBegan) > maxTimeout {
		return minProof
	}
	return max(minProof, s.lastEnded.Sub(s.lastBegan)*3/2)
}

func (k key) works() bool   { return k.state <= lasting }
func (k key) started() bool { return k.state != unstarted }
func (k key) fails() bool   { return k.state == failing }

func (k key) worksSince(t time.Time) bool { return k.works() && k.began.After(t) }

func (k key) failsFor(d time.Duration) bool {
	return k.fails() && k.streak.lastEnded.Sub(k.streak.since) >= d
}

func (k key) keepsFailing() bool { return k.failsFor(peerPatience) }

// startDelay returns how long the key failed before its latest run. It ignores failures that a prompt retry has
// ended, which are common after a move.
func (k key) startDelay() time.Duration {
	if k.streak == nil || k.streak.lastBegan.Sub(k.streak.since) < time.Second {
		return 0
	}
	return k.began.Sub(k.streak.since)
}

// keys are the keys of one set on one node.
type keys []key

func (all keys) count(matches func(key) bool) (count int) {
	for _, k := range all {
		if matches(k) {
			count++
		}
	}
	return count
}

// most reports whether more than half of the started keys match.
func (all keys) most(matches func(key) bool) bool {
	return 2*all.count(matches) > all.count(key.started)
}

func (all keys) filter(matches func(key) bool) keys {
	return slices.DeleteFunc(slices.Clone(all), func(k key) bool { return !matches(k) })
}

// perUnit counts the keys in each unit.
func (all keys) perUnit() map[uint64]int {
	counts := map[uint64]int{}
	for _, k := range all {
		counts[k.unit]++
	}
	return counts
}

// among returns a test for the keys with the given IDs.
func among(ids []uint64) func(key) bool {
	return func(k key) bool { return slices.Contains(ids, k.id) }
}
