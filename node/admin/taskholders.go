package admin

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/pool"
)

// taskHolders knows which nodes should run the tasks of a set, and asks those nodes. Only a node
// itself knows whether it runs a task, and with which errors.
type taskHolders struct {
	node     *node.Node
	set      TaskSet
	patience time.Duration
	label    func(id string) string
	// plan has the pool's partitions. On shards, each shard stands for a partition. With PerKey, each
	// worker stands for a partition in every shard.
	plan pool.Plan
}

func (c *call) taskHolders(ctx context.Context, set TaskSet) *taskHolders {
	h := &taskHolders{node: c.node, set: set, patience: c.patience()}
	ctx, cancel := context.WithTimeout(ctx, h.patience)
	defer cancel()
	var err error
	switch {
	case set.PerKey:
		err = h.readWorkers(ctx)
	case set.Pool != "":
		h.plan, err = pool.Describe(ctx, h.node, set.Pool)
	default:
		h.readOwners(ctx)
	}
	if err != nil && !errors.Is(err, node.ErrNotFound) { // An imported set has no pool until the service starts.
		for s := range h.node.Shards() {
			h.plan.Unavailable = append(h.plan.Unavailable, s.ID())
		}
	}
	h.label = c.workerLabels(h.plan)
	return h
}

func (h *taskHolders) readWorkers(ctx context.Context) error {
	workers, err := taskstore.New(h.node, h.set.Name).Workers(ctx)
	for _, id := range workers {
		for s := range h.node.Shards() {
			h.plan.Partitions = append(h.plan.Partitions, pool.Assignment{Shard: s.ID(), Holder: id})
		}
	}
	return err
}

func (h *taskHolders) readOwners(ctx context.Context) {
	h.plan.Partitions = syncx.Map(slices.Collect(h.node.Shards()), func(s *node.Shard) pool.Assignment {
		owner, _, _ := h.node.Owner(ctx, s.ID()) // An error leaves the ID empty.
		return pool.Assignment{Shard: s.ID(), Holder: owner.ID}
	})
	for _, a := range h.plan.Partitions {
		if a.Holder == "" {
			h.plan.Unavailable = append(h.plan.Unavailable, a.Shard)
		}
	}
}

// holderOf returns the UUID of the node that should run a task, or "" if the plan does not say.
func (h *taskHolders) holderOf(t Task) string {
	switch {
	case h.set.PerKey:
		return ""
	case h.set.Pool != "":
		return h.plan.For(string(t.Key)).Holder
	}
	return h.plan.Partitions[t.Shard-1].Holder
}

// describe completes up to bridge.MaxTaskReports tasks, of which only Shard, Key and Paused are set.
func (h *taskHolders) describe(ctx context.Context, tasks []Task) {
	reported := h.askHolders(ctx, tasks)
	// A key that does not run at its holder may still be stopping on any other node.
	var missing bridge.TaskQuestion
	for _, t := range tasks {
		if !hasRun(reported[t.Key]) {
			missing.Keys = append(missing.Keys, []byte(t.Key))
		}
	}
	unavailable := h.plan.Unavailable
	if len(missing.Keys) > 0 {
		answers, silent := h.askAll(ctx, missing)
		h.collect(reported, answers)
		if h.set.PerKey {
			unavailable = silent
		}
	}
	for i, t := range tasks {
		switch report, known := reported[t.Key]; {
		case known:
			tasks[i] = report
			tasks[i].Paused = t.Paused
		case slices.Contains(unavailable, t.Shard):
			tasks[i].State = taskUnknown
		case t.Paused:
			tasks[i].State = bridge.TaskPaused
		default:
			tasks[i].State = bridge.TaskWaiting
		}
	}
}

// askHolders asks the planned holder of each task. The tasks of a silent holder are unknown.
func (h *taskHolders) askHolders(ctx context.Context, tasks []Task) map[Text]Task {
	questions := map[string]bridge.TaskQuestion{}
	for _, t := range tasks {
		if id := h.holderOf(t); id != "" {
			questions[id] = bridge.TaskQuestion{Keys: append(questions[id].Keys, []byte(t.Key))}
		}
	}
	answers, reported := h.ask(ctx, questions), map[Text]Task{}
	h.collect(reported, answers)
	for _, t := range tasks {
		id := h.holderOf(t)
		if _, answered := answers[id]; id != "" && !answered {
			reported[t.Key] = Task{Shard: t.Shard, Key: t.Key, State: taskUnknown, Holder: h.label(id)}
		}
	}
	return reported
}

// collect adds the tasks in the answers to reported. If two nodes report a key, the latest run counts.
func (h *taskHolders) collect(reported map[Text]Task, answers map[string]bridge.TaskAnswer) {
	for id, a := range answers {
		for _, r := range a.Tasks {
			t, other := h.taskOf(id, r), reported[Text(r.Key)]
			if !hasRun(other) || hasRun(t) && t.Token > other.Token {
				reported[t.Key] = t
			}
		}
	}
}

// hasRun reports whether the task may have a run on the node that it names.
func hasRun(t Task) bool {
	return t.State != "" && t.State != bridge.TaskWaiting && t.State != bridge.TaskPaused
}

// askAll sends one question to all holders and all live nodes, which may be former holders. It also
// returns the shards whose tasks may be missing.
func (h *taskHolders) askAll(ctx context.Context, q bridge.TaskQuestion) (_ map[string]bridge.TaskAnswer, unavailable []int) {
	questions := map[string]bridge.TaskQuestion{}
	for m := range h.node.Members() {
		if m.State == node.MemberAlive {
			questions[m.ID] = q
		}
	}
	for _, a := range h.plan.Partitions {
		if a.Holder != "" {
			questions[a.Holder] = q
		}
	}
	answers := h.ask(ctx, questions)
	unavailable = slices.Clone(h.plan.Unavailable)
	for _, a := range h.plan.Partitions {
		if _, answered := answers[a.Holder]; !answered && a.Holder != "" {
			unavailable = append(unavailable, a.Shard)
		}
	}
	slices.Sort(unavailable)
	return answers, slices.Compact(unavailable)
}

// ask sends each node its question, and returns the answers that arrive in time.
func (h *taskHolders) ask(ctx context.Context, questions map[string]bridge.TaskQuestion) map[string]bridge.TaskAnswer {
	ctx, cancel := context.WithTimeout(ctx, h.patience/2)
	defer cancel()
	answers := map[string]bridge.TaskAnswer{}
	var mu sync.Mutex // guards answers
	var asking sync.WaitGroup
	for id, q := range questions {
		asking.Go(func() { // Stops with the answer or with ctx.
			if a, err := h.askNode(ctx, id, q); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[id] = a
			}
		})
	}
	asking.Wait()
	return answers
}

func (h *taskHolders) askNode(ctx context.Context, id string, q bridge.TaskQuestion) (a bridge.TaskAnswer, _ error) {
	question, _ := json.Marshal(q) // Bytes and numbers always encode.
	answer, err := h.node.Ask(ctx, id, bridge.TaskTopic(h.set.Name), question)
	if errors.Is(err, node.ErrNotFound) || errors.Is(err, errors.ErrUnsupported) { // The node has not opened the set.
		return a, nil
	}
	if err == nil {
		err = json.Unmarshal(answer, &a)
	}
	return a, err
}

func (h *taskHolders) taskOf(id string, r bridge.TaskReport) Task {
	t := Task{
		Shard: h.node.Shard(string(r.Key)).ID(), Key: Text(r.Key), State: r.State,
		Holder: h.label(id), Token: node.Token(r.Token), Failing: r.KeepsFailing, OnDemand: r.OnDemand,
	}
	if r.Count > 0 {
		t.LastError = &TaskError{Text: Text(r.Error), Time: r.At.UTC(), Failures: r.Count}
	}
	return t
}
