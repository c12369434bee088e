package bridge

import "time"

// TaskTopic returns the topic of Node.Ask under which a node describes its tasks of a set. Package
// admin sends a TaskQuestion, and package task returns a TaskAnswer, both as JSON. Keys are bytes,
// because JSON would alter a string that is not UTF-8.
func TaskTopic(set string) string { return "oarlock/task/" + set }

// MaxTaskReports is the most tasks that one question may select. Their answer fits into Node.Ask.
const MaxTaskReports = 500

// The states in a TaskReport.
const (
	TaskRunning  = "running"
	TaskRetrying = "retrying"
	TaskFinished = "finished"
	TaskStopping = "stopping"
	TaskWaiting  = "waiting" // for an earlier run to end, or for its turn to start
	TaskPaused   = "paused"
)

// A TaskQuestion selects tasks by their keys, or else those that keep failing or run on demand.
type TaskQuestion struct {
	Keys     [][]byte   `json:"keys,omitempty"`
	Failing  *TaskRange `json:"failing,omitempty"`
	OnDemand *TaskRange `json:"on_demand,omitempty"`
}

// A TaskRange selects the first Limit tasks after a position, ordered by shard and then by key.
type TaskRange struct {
	Shard      int    `json:"shard"` // 0 for all
	Prefix     []byte `json:"prefix"`
	AfterShard int    `json:"after_shard"`
	AfterKey   []byte `json:"after_key"`
	Limit      int    `json:"limit"`
}

// A TaskAnswer describes the selected tasks that the node holds, or that are still stopping there.
type TaskAnswer struct {
	Tasks []TaskReport `json:"tasks"`
	// These fields count all of the set's tasks on the node. All but Failing are set only if the
	// question selects nothing.
	Held     int            `json:"held"`
	Failing  int            `json:"failing"`
	OnDemand int            `json:"on_demand,omitempty"`
	States   map[string]int `json:"states,omitempty"`
	// NotRunning means that the node has opened the set, but does not run it.
	NotRunning bool `json:"not_running,omitempty"`
	// Candidacy is how long the node has campaigned in the set's election. It is nil if the node does not campaign.
	Candidacy *time.Duration `json:"candidacy,omitempty"`
}

// A TaskReport describes one task. The fields from Error on are those of base.Failure.
type TaskReport struct {
	Key          []byte    `json:"key"`
	State        string    `json:"state"`
	Token        uint64    `json:"token"`
	OnDemand     bool      `json:"on_demand,omitempty"`
	Error        []byte    `json:"error,omitempty"`
	At           time.Time `json:"at,omitzero"`
	Count        int       `json:"count,omitempty"`
	KeepsFailing bool      `json:"keeps_failing,omitempty"`
}
