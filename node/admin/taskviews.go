package admin

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// taskOverview is the part of the overview that shows task sets.
type taskOverview struct {
	Sets       []TaskSet
	Incomplete string // why sets may be missing
}

// overviewTasks does not wait for shards without an owner, because the overview matters most then.
func (c *call) overviewTasks(h node.Health) taskOverview {
	if !c.access.Has(PermRead) {
		return taskOverview{}
	}
	if h.Verdict == node.VerdictUnavailable {
		return taskOverview{Incomplete: "some shards have no owner"}
	}
	sets, err := c.taskSets()
	if err != nil {
		return taskOverview{Incomplete: errorOf(err).Message}
	}
	return taskOverview{Sets: sets}
}

// A taskView describes one key of a set, which need not exist.
type taskView struct {
	Task
	Set      string
	Stored   bool          // the key has a value or a pause
	Revision node.Revision // of that record
	Value    string        // empty if the key is not in the set
}

// Exists reports whether the key is stored or has a run.
func (v taskView) Exists() bool { return v.Stored || v.Token != 0 || v.OnDemand }

func (c *call) taskView() (taskView, error) {
	set, key, err := c.selectedTask()
	if err != nil {
		return taskView{}, err
	}
	return c.readTask(c.ctx(), set, key)
}

func (c *call) readTask(ctx context.Context, set TaskSet, key string) (taskView, error) {
	record, revision, err := taskstore.New(c.node, set.Name).Get(ctx, key)
	if err != nil {
		return taskView{}, err
	}
	tasks := []Task{{Shard: c.node.Shard(key).ID(), Key: Text(key), Paused: record.Paused}}
	if revision != 0 || set.OnDemand {
		c.taskHolders(ctx, set).describe(ctx, tasks)
	}
	return taskView{Task: tasks[0], Set: set.Name, Stored: revision != 0, Revision: revision, Value: editableJSON(record.Value)}, nil
}

// editableJSON indents a value, and escapes its invisible characters. The escapes of reveal would not
// be JSON.
func editableJSON(value []byte) string {
	var indented bytes.Buffer
	if json.Indent(&indented, value, "", "  ") != nil {
		return string(value)
	}
	return string(printable.JSON(indented.Bytes()))
}
