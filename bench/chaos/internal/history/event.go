// Package history records what the clients of a run saw and which faults were injected. All times
// of a run are on one clock that no fault touches, so events of different nodes can be compared.
package history

import (
	"fmt"
	"sync/atomic"
	"time"
)

// A Kind says what an Event describes, and which of its fields are used.
type Kind string

// Kinds of events that clients record.
const (
	Get     Kind = "get"     // a read of key Name, which returned Value at Revision
	Put     Kind = "put"     // a write of Value to key Name, at Revision
	Swap    Kind = "swap"    // like Put, on the condition that the key is at revision Previous
	Guarded Kind = "guarded" // a write at Revision, guarded by hold Name with Token
	Late    Kind = "late"    // a write with the context of hold Name, whose Check had reported its loss
	Acquire Kind = "acquire" // a call for lock Name, which was granted with Token
	Job     Kind = "job"     // a RunOnce of Name that returned Value; with a Token, it ran the job
	Watch   Kind = "watch"   // the start of a watch of key Name from Revision; ID names its Stream
	Change  Kind = "change"  // Stream delivered Value at Revision, after revision Previous
	Term    Kind = "term"    // a replica of Shard has reached the Raft term in Token

	// Hold says that Name was trusted under Token from Start to End, or for longer. Previous, if not
	// zero, is the token of another hold of Name that was still trusted at Start.
	Hold Kind = "hold"
	// Reserved says that no successor of the hold Name with Token may begin before End, even if that
	// hold ends sooner. The reason is a lease from Start, or a callback that a hand-over waits for.
	Reserved Kind = "reservation"

	// CronRun is an attempt of schedule Name under Token. Due times are numbered consecutively:
	// Revision is the number of Job.Due, and Previous that of Job.Prev. Value is WorkDone once the
	// function has succeeded. The outcome is that of recording the completion.
	CronRun Kind = "cron run"
	// CronStatus says that schedule Name last completed due time Revision, under Token. Value is the
	// number of its completions.
	CronStatus Kind = "cron status"

	// Verified says that replicas were scrubbed and compared. Note has the findings.
	Verified Kind = "verified"

	// Counted says that counter Name was at Revision after an overload. Previous of its increments had
	// succeeded, and Token more had an unknown outcome.
	Counted Kind = "counted"

	// Progress says that activity Name completed a round that began at Start. The Log keeps only
	// the latest time of each activity.
	Progress Kind = "progress"
)

// Kinds of events that describe the run.
const (
	Started  Kind = "started"   // the node has opened at address Name, with the UUID in Value
	Crashed  Kind = "crashed"   // the node stopped although no fault explains it; see Note
	Snapshot Kind = "snapshot"  // the node has received a snapshot
	Fault    Kind = "fault"     // fault Name against Node lasted from Start to End; see Note
	BadClock Kind = "bad clock" // from Start to End, leases rested on a clock that was wrong
	Recovery Kind = "recovery"  // the wait for progress after healing; Note says what is missing
)

// An Outcome is the result of a call.
type Outcome string

// The outcomes.
const (
	Unknown  Outcome = ""         // the call has not returned, or it may still take effect
	OK       Outcome = "ok"       // the call took effect
	Conflict Outcome = "conflict" // a Swap found another revision, or a Job was already done
	Failed   Outcome = "failed"   // the call had no effect
)

// NoNode is the Node of an event that concerns the whole cluster.
const NoNode = -1

// AllNodes is the Note of a Fault that strikes every node.
const AllNodes = "and all others"

// WorkDone is the Value of a CronRun whose function has succeeded.
const WorkDone = "done"

// An Event is a call, an interval or an instant. An event whose outcome is Unknown can be emitted
// again with the same ID, which replaces it.
type Event struct {
	ID       uint64        `json:"id"`
	Kind     Kind          `json:"kind"`
	Node     int           `json:"node"`
	Shard    int           `json:"shard,omitempty"`
	Name     string        `json:"name,omitempty"`
	Start    time.Duration `json:"start"`
	End      time.Duration `json:"end,omitempty"` // zero if the call never returned
	Outcome  Outcome       `json:"outcome,omitempty"`
	Value    string        `json:"value,omitempty"`
	Revision uint64        `json:"revision,omitempty"`
	Previous uint64        `json:"previous,omitempty"`
	Token    uint64        `json:"token,omitempty"`
	Stream   uint64        `json:"stream,omitempty"`
	Note     string        `json:"note,omitempty"`
}

// String describes the event in a violation.
func (e *Event) String() string {
	s := fmt.Sprintf("%s %q on node %d from %.3fs", e.Kind, e.Name, e.Node, e.Start.Seconds())
	if e.End != 0 {
		s += fmt.Sprintf(" to %.3fs", e.End.Seconds())
	}
	if e.Token != 0 {
		s += fmt.Sprintf(" with token %d", e.Token)
	}
	if e.Value != "" {
		s += fmt.Sprintf(" with value %q", e.Value)
	}
	if e.Revision != 0 {
		s += fmt.Sprintf(" at revision %d", e.Revision)
	}
	return s
}

// ShardName is the Name of the holds that are ownerships of the shard.
func ShardName(shard int) string { return fmt.Sprint("shard ", shard) }

// A Recorder creates the events of one process. It is safe for concurrent use.
type Recorder struct {
	// Node is the index of the process's node, and Process a number that is unique in the run.
	Node    int
	Process uint32
	// Now returns the time since the start of the run.
	Now func() time.Duration
	// Emit adds an event to the history. The event must survive a crash that follows.
	Emit func(Event)

	last atomic.Uint32
}

// New gives e an ID, the node and the current time as its start. It emits nothing.
func (r *Recorder) New(e Event) Event {
	e.ID, e.Node, e.Start = uint64(r.Process)<<32|uint64(r.last.Add(1)), r.Node, r.Now()
	return e
}

// Begin is like New, and emits the event with an unknown outcome. Call it before a write, because
// the write may take effect although the process dies.
func (r *Recorder) Begin(e Event) Event {
	e = r.New(e)
	r.Emit(e)
	return e
}

// Finish emits an event from New or Begin with its outcome and the current time as its end.
func (r *Recorder) Finish(e Event, o Outcome) {
	e.End, e.Outcome = r.Now(), o
	r.Emit(e)
}

// Record emits an instant.
func (r *Recorder) Record(e Event) { r.Finish(r.New(e), OK) }
