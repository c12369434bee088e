package task

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// answer describes this node's tasks for the admin API of any node; see bridge.TaskTopic.
func (s *localSet) answer(_ context.Context, _ string, question []byte) ([]byte, error) {
	var q bridge.TaskQuestion
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, fmt.Errorf("decode a question about tasks: %w", err)
	}
	failures := map[string]base.Failure{}
	var failing []string
	for _, f := range s.rt.Failures.Latest(base.WorkTask, s.name) {
		if failures[f.Key].KeepsFailing { // A run that does not return has a second record.
			continue
		}
		failures[f.Key] = f
		if f.KeepsFailing {
			failing = append(failing, f.Key)
		}
	}
	a := bridge.TaskAnswer{Held: s.countHeld(), Failing: len(failing)}
	keys, limit := q.Keys, len(q.Keys)
	if q.Failing != nil {
		keys, limit = s.keysIn(q.Failing, failing), q.Failing.Limit
	}
	for _, key := range keys {
		if len(a.Tasks) >= limit {
			break
		}
		if slot := s.heldSlot(string(key)); slot != nil {
			f := failures[slot.key]
			a.Tasks = append(a.Tasks, bridge.TaskReport{
				Key: key, State: slot.state(), Token: uint64(slot.holder.token()),
				Error: []byte(f.Error), At: f.At, Count: f.Count, KeepsFailing: f.KeepsFailing,
			})
		}
	}
	return json.Marshal(a)
}

// keysIn returns the keys that match r, in the order of r and without its limit.
func (s *localSet) keysIn(r *bridge.TaskRange, keys []string) (selected [][]byte) {
	byShard := map[int][]string{}
	for _, key := range keys {
		shard := s.n.Shard(key).ID()
		follows := cmp.Or(cmp.Compare(shard, r.AfterShard), strings.Compare(key, string(r.AfterKey))) > 0
		inShard := r.Shard == 0 || r.Shard == shard
		if follows && inShard && strings.HasPrefix(key, string(r.Prefix)) {
			byShard[shard] = append(byShard[shard], key)
		}
	}
	for _, shard := range slices.Sorted(maps.Keys(byShard)) {
		slices.Sort(byShard[shard])
		for _, key := range byShard[shard] {
			selected = append(selected, []byte(key))
		}
	}
	return selected
}

// heldSlot returns the slot of a key that this node holds, or nil.
func (s *localSet) heldSlot(key string) *slot {
	h := s.holderOf(key)
	if h == nil || h.check() != nil {
		return nil
	}
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	return h.slots[key]
}

func (s *localSet) countHeld() (count int) {
	r := s.runner.Load()
	if r == nil {
		return 0
	}
	r.mu.Lock()
	mirrors := slices.Collect(maps.Values(r.mirrors))
	r.mu.Unlock()
	for _, m := range mirrors {
		m.mu.Lock()
		for _, b := range m.buckets {
			for _, h := range b.holders {
				count += len(h.slots)
			}
		}
		m.mu.Unlock()
	}
	return count
}

func (s *slot) state() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := s.current; {
	case s.retired:
		return bridge.TaskStopping
	case r != nil && r.cause != nil:
		return bridge.TaskRetrying
	case r != nil && r.completed:
		return bridge.TaskFinished
	}
	return bridge.TaskRunning
}
