package admin

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/pool"
)

// taskHolders knows which nodes should run the tasks of a set, and asks those nodes. Only a node
// itself knows whether it runs a task, and with which errors.
type taskHolders struct {
	node     *node.Node
	set      string
	patience time.Duration
	label    func(id string) string
	// plan has the pool's partitions. For a set without a pool, each shard stands for a partition.
	plan   pool.Plan
	pooled bool
}

func (c *call) taskHolders(ctx context.Context, set TaskSet) *taskHolders {
	h := &taskHolders{node: c.node, set: set.Name, patience: c.patience(), pooled: set.Pool != ""}
	ctx, cancel := context.WithTimeout(ctx, h.patience)
	defer cancel()
	if h.pooled {
		h.readPool(ctx, set.Pool)
	} else {
		h.readOwners(ctx)
	}
	h.label = c.workerLabels(h.plan)
	return h
}

func (h *taskHolders) readPool(ctx context.Context, name string) {
	var err error
	h.plan, err = pool.Describe(ctx, h.node, name)
	if err == nil || errors.Is(err, node.ErrNotFound) { // An imported set has no pool until the service starts.
		return
	}
	for s := range h.node.Shards() {
		h.plan.Unavailable = append(h.plan.Unavailable, s.ID())
	}
}

func (h *taskHolders) readOwners(ctx context.Context) {
	shards := slices.Collect(h.node.Shards())
	h.plan.Partitions = make([]pool.Assignment, len(shards))
	forEach(shards, func(i int, s *node.Shard) {
		owner, _, _ := h.node.Owner(ctx, s.ID()) // An error leaves the ID empty.
		h.plan.Partitions[i] = pool.Assignment{Shard: s.ID(), Holder: owner.ID}
	})
	for _, a := range h.plan.Partitions {
		if a.Holder == "" {
			h.plan.Unavailable = append(h.plan.Unavailable, a.Shard)
		}
	}
}

// holderOf returns the UUID of the node that should run a task, or "".
func (h *taskHolders) holderOf(t Task) string {
	if h.pooled {
		return h.plan.For(string(t.Key)).Holder
	}
	return h.plan.Partitions[t.Shard-1].Holder
}

// describe completes up to bridge.MaxTaskReports tasks, of which only the shards and keys are set.
func (h *taskHolders) describe(ctx context.Context, tasks []Task) {
	questions := map[string]bridge.TaskQuestion{}
	for _, t := range tasks {
		if id := h.holderOf(t); id != "" {
			questions[id] = bridge.TaskQuestion{Keys: append(questions[id].Keys, []byte(t.Key))}
		}
	}
	answers, reported := h.ask(ctx, questions), map[Text]Task{}
	for id, a := range answers {
		for _, r := range a.Tasks {
			reported[Text(r.Key)] = h.taskOf(id, r)
		}
	}
	for i, t := range tasks {
		id := h.holderOf(t)
		_, answered := answers[id]
		switch report, held := reported[t.Key]; {
		case held:
			tasks[i] = report
		case id != "" && !answered, slices.Contains(h.plan.Unavailable, t.Shard):
			tasks[i].State, tasks[i].Holder = taskUnknown, h.label(id)
		default:
			tasks[i].State = taskWaiting
		}
	}
}

// askAll sends one question to all holders. It also returns the shards whose tasks may be missing.
func (h *taskHolders) askAll(ctx context.Context, q bridge.TaskQuestion) (_ map[string]bridge.TaskAnswer, unavailable []int) {
	questions := map[string]bridge.TaskQuestion{}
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
	answer, err := h.node.Ask(ctx, id, bridge.TaskTopic(h.set), question)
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
		Holder: h.label(id), Token: node.Token(r.Token), Failing: r.KeepsFailing,
	}
	if r.Count > 0 {
		t.LastError = &TaskError{Text: Text(r.Error), Time: r.At.UTC(), Failures: r.Count}
	}
	return t
}
