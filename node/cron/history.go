package cron

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	maxHistory      = 10  // attempts that are kept
	maxHistoryError = 200 // bytes
)

// An Outcome says how an attempt ended.
type Outcome string

// The outcomes of an attempt.
const (
	OutcomeRunning     Outcome = "running"
	OutcomeCompleted   Outcome = "completed"
	OutcomeFailed      Outcome = "failed"      // the function returned an error or panicked
	OutcomeInterrupted Outcome = "interrupted" // by a crash, a shutdown, a lost session or Complete
)

// An Attempt is one call of a schedule's function. Times are in UTC.
type Attempt struct {
	Due       time.Time
	Number    int // Job.Attempt
	Triggered bool
	Token     node.Token
	Node      string        // name of the node that made the call
	Began     time.Time     // on that node's clock
	Took      time.Duration // zero if no end was recorded
	Outcome   Outcome
	Error     string // up to 200 bytes of the function's error
}

// historyEntry is the stored form of Attempt.
type historyEntry struct {
	Due       time.Time     `json:"due"`
	Number    int           `json:"number"`
	Triggered bool          `json:"triggered,omitzero"`
	Token     node.Token    `json:"token,string"`
	Node      string        `json:"node"`
	Began     time.Time     `json:"began"`
	Took      time.Duration `json:"took,omitzero"`
	Outcome   Outcome       `json:"outcome"`
	Error     string        `json:"error,omitzero"`
}

// History returns the last 10 attempts of a schedule, newest first. Errors are those of Get.
func History(ctx context.Context, n *node.Node, name string) ([]Attempt, error) {
	var attempts []Attempt
	err := administer(n, "get the history of", name, func(s store) error {
		snap, err := s.readStored(ctx)
		if err != nil {
			return err
		}
		current := snap.state.Attempt
		_, alive := snap.clocks[current.Node]
		for _, entry := range snap.state.History {
			if entry.Outcome == OutcomeRunning && (entry.Token != current.Token || !alive) {
				entry.Outcome = OutcomeInterrupted
			}
			attempts = append(attempts, Attempt(entry))
		}
		return nil
	})
	return attempts, err
}

// noteStart adds the current attempt to the history.
func (s *state) noteStart(nodeName string, now time.Time) {
	s.History = slices.Insert(s.History[:min(len(s.History), maxHistory-1)], 0, historyEntry{
		Due: s.Attempt.Due, Number: s.Attempt.Count, Triggered: s.triggered(), Token: s.Attempt.Token,
		Node: nodeName, Began: now, Outcome: OutcomeRunning,
	})
}

// noteEnd records in the history how the current attempt ended.
func (s *state) noteEnd(outcome Outcome, took time.Duration, result error) {
	if len(s.History) == 0 || s.History[0].Token != s.Attempt.Token {
		return
	}
	entry := &s.History[0]
	entry.Outcome, entry.Took = outcome, took
	if result != nil {
		entry.Error = errorText(result, maxHistoryError)
	}
}
