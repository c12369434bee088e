package moves

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// Topic is the topic of Node.Ask under which a node describes its holds.
const Topic = "oarlock/moves"

// maxSelectors is how many subjects fit into a question.
const maxSelectors = 1024

// A question asks a node about some subjects.
type question struct {
	// Ends asks why the selected holds have ended.
	Ends []selector `json:"ends,omitempty"`
	// Entries asks for the latest entries, which may not be stored yet. The node first waits for their causes.
	Entries []selector `json:"entries,omitempty"`
}

// A selector selects a node's last hold of a subject with a token below a limit. The key is bytes, because
// JSON would alter a string that is not UTF-8.
type selector struct {
	Kind  Kind      `json:"kind"`
	Name  string    `json:"name,omitempty"`
	Key   []byte    `json:"key"`
	Below fsm.Token `json:"below"`
}

func (s Subject) below(token fsm.Token) selector {
	return selector{s.Kind, s.Name, []byte(s.Key), token}
}

func (s selector) subject() Subject { return Subject{s.Kind, s.Name, string(s.Key)} }

// stillHeld stands for a cause if the node has not yet noticed the end of its hold.
const stillHeld Cause = "held"

// An answer has an element for each selector. The element is zero if the process knows nothing.
type answer struct {
	Ends    []Cause `json:"ends,omitempty"`
	Entries []Entry `json:"entries,omitempty"`
	// Referrals has the indexes in Ends of the subjects that the node was assigned but never got, each with
	// the holder before.
	Referrals map[int]Former `json:"referrals,omitempty"`

	Incarnation uint64        `json:"incarnation"`
	Uptime      time.Duration `json:"uptime"`
	LastExit    Cause         `json:"last_exit"` // how the node's previous process ended
}

// Answer answers a question under Topic.
func (r *Recorder) Answer(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("decode a question about moves: %w", err)
	}
	return json.Marshal(r.answer(ctx, q))
}

func (r *Recorder) answer(ctx context.Context, q question) answer {
	a := answer{Incarnation: r.rt.ID.Incarnation, Uptime: r.peers.Age(), LastExit: r.lastExit(), Referrals: map[int]Former{}}
	for i, s := range q.Ends {
		a.Ends = append(a.Ends, r.endOf(s))
		if former, ok := r.referralFor(s.subject()); ok {
			a.Referrals[i] = former
		}
	}
	for _, s := range q.Entries {
		a.Entries = append(a.Entries, r.entryOf(ctx, s))
	}
	return a
}

func (r *Recorder) lastExit() Cause {
	switch graceful, known := r.dir.LastExit(); {
	case !known:
		return Unknown
	case graceful:
		return Shutdown
	}
	return Crash
}

func (r *Recorder) endOf(s selector) Cause {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch h := r.latestLocked(s.subject(), s.Below); {
	case h == nil:
		return ""
	case h.end == "":
		return stillHeld
	default:
		return h.end
	}
}

func (r *Recorder) referralFor(s Subject) (Former, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	former, ok := r.formers[s]
	return former, ok
}

func (r *Recorder) entryOf(ctx context.Context, s selector) Entry {
	e := r.restarts.latest(s.subject())
	r.await(ctx, func() bool {
		h := r.latestLocked(s.subject(), s.Below)
		if h == nil {
			return true
		}
		e = h.Entry
		return !h.pending
	})
	return e
}

// ask puts a question to a node. It returns errors.ErrUnsupported if the node does not record moves yet.
func (r *Recorder) ask(ctx context.Context, node string, q question) (answer, error) {
	if node == r.rt.ID.Node {
		return r.answer(ctx, q), nil
	}
	a, err := peer.AskJSON[answer](ctx, r.peers, node, Topic, q)
	if err != nil {
		return answer{}, err
	}
	if len(a.Ends) != len(q.Ends) || len(a.Entries) != len(q.Entries) {
		return answer{}, errors.New("the answer about moves does not match the question")
	}
	return a, nil
}
