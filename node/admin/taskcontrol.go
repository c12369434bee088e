package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// PutTask adds a key to a task set or changes its value, like task.Set.Put. The value must be JSON. If it
// does not fit the set's type, the task fails. PutTask returns [node.ErrNotFound] if there is no such
// set, and can be repeated after [node.ErrUnknown].
func (c *Client) PutTask(ctx context.Context, set, key string, value json.RawMessage) error {
	_, err := send[struct{}](ctx, c, http.MethodPut, "task", taskQuery(set, key), value)
	return err
}

// DeleteTask removes a key from a task set, like task.Set.Delete. It returns [node.ErrNotFound] if there
// is no such set or key.
func (c *Client) DeleteTask(ctx context.Context, set, key string) error {
	_, err := send[struct{}](ctx, c, http.MethodDelete, "task", taskQuery(set, key), nil)
	return err
}

// PauseTask stops a task until it is resumed, like task.Set.Pause.
func (c *Client) PauseTask(ctx context.Context, set, key string) error {
	return post(ctx, c, "pause-task", taskQuery(set, key))
}

// ResumeTask ends the pause of a task, like task.Set.Resume.
func (c *Client) ResumeTask(ctx context.Context, set, key string) error {
	return post(ctx, c, "resume-task", taskQuery(set, key))
}

// RestartTask stops a task and runs it again, like task.Set.Restart.
func (c *Client) RestartTask(ctx context.Context, set, key string) error {
	return post(ctx, c, "restart-task", taskQuery(set, key))
}

func taskQuery(set, key string) url.Values { return url.Values{"set": {set}, "key": {key}} }

// putTask removes the spaces from the JSON, because only equal bytes leave a task running.
func (c *call) putTask() error {
	return c.changeTask(func(s *taskstore.Store, _ context.Context, key string) error {
		if !utf8.Valid(c.body) {
			return fmt.Errorf("%w: the value is not UTF-8", node.ErrInvalid)
		}
		var value bytes.Buffer
		if err := json.Compact(&value, c.body); err != nil {
			return fmt.Errorf("%w: the value is not JSON: %w", node.ErrInvalid, err)
		}
		return c.swapTask(s, key, value.Bytes())
	})
}

// deleteTask refuses an unknown key, so that an operator notices a typing error.
func (c *call) deleteTask() error {
	return c.changeTask(func(s *taskstore.Store, _ context.Context, key string) error {
		return c.swapTask(s, key, nil)
	})
}

// swapTask stores a key's value, or deletes the key if value is nil. The dashboard adds the condition if_revision.
func (c *call) swapTask(s *taskstore.Store, key string, value []byte) (err error) {
	old := node.Revision(c.number("if_revision"))
	if c.err != nil {
		return c.err
	}
	c.written, err = s.Swap(c.ctx(), key, value, func(current node.Revision) error {
		switch {
		case current == 0 && value == nil:
			return taskstore.ErrNoKey
		case current != old && c.query.Has("if_revision"):
			return fmt.Errorf("%w: the task has changed or was deleted meanwhile, so nothing was done", node.ErrConflict)
		}
		return nil
	})
	return err
}

// noteTaskRun lets a report tell the task's current run from the next.
func (c *call) noteTaskRun() error {
	t, err := c.taskView()
	if t.State != taskUnknown {
		c.query.Set("token", fmt.Sprint(uint64(t.Token)))
	}
	return err
}

func (c *call) pauseTask() error { return c.changeTask((*taskstore.Store).Pause) }

func (c *call) resumeTask() error { return c.changeTask((*taskstore.Store).Resume) }

func (c *call) restartTask() error { return c.changeTask((*taskstore.Store).Restart) }

func (c *call) changeTask(change func(*taskstore.Store, context.Context, string) error) error {
	set, key, err := c.selectedTask()
	if err != nil {
		return err
	}
	defer c.taskSummary.forget()
	if err := change(taskstore.New(c.node, set.Name), c.ctx(), key); err != nil {
		return fmt.Errorf("task %s of set %s: %w", quote(key), quote(set.Name), err)
	}
	return nil
}

// selectedTask returns the set and the key that the parameters name. The set must exist.
func (c *call) selectedTask() (set TaskSet, key string, err error) {
	name, key := c.required("set"), c.required("key")
	if c.err != nil {
		return set, key, c.err
	}
	set, err = c.readTaskSet(name)
	return set, key, err
}
