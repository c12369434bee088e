package task

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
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
	failing := s.failingKeys()
	a := bridge.TaskAnswer{Held: s.countHeld(), Failing: len(failing)}
	keys, limit := slices.Values(q.Keys), len(q.Keys)
	if q.Failing != nil {
		keys, limit = keysIn(q.Failing, failing), q.Failing.Limit
	}
	for key := range keys {
		if len(a.Tasks) >= limit {
			break
		}
		if slot := s.heldSlot(string(key)); slot != nil {
			f := s.rt.Failures.Latest(base.Work{Kind: base.WorkTask, Name: s.name, Key: slot.key})
			a.Tasks = append(a.Tasks, bridge.TaskReport{
				Key: key, State: slot.state(), Token: uint64(slot.holder.token()),
				Error: []byte(f.Error), At: f.At, Count: f.Count, KeepsFailing: f.KeepsFailing,
			})
		}
	}
	return json.Marshal(a)
}

// A failingList caches the sorted keys that keep failing, so that each page of a listing need not
// sort them again. It is immutable.
type failingList struct {
	version uint64 // see base.Failures.FailingKeys
	keys    []shardKey
}

// A shardKey is a position in a listing, which is ordered by shard and then by key.
type shardKey struct {
	shard int
	key   string
}

func (k shardKey) compare(other shardKey) int {
	return cmp.Or(cmp.Compare(k.shard, other.shard), strings.Compare(k.key, other.key))
}

// failingKeys returns the sorted keys that keep failing. The caller must not modify the result.
func (s *localSet) failingKeys() []shardKey {
	cached := cmp.Or(s.failing.Load(), &failingList{})
	keys, version := s.rt.Failures.FailingKeys(base.WorkTask, s.name, cached.version)
	if version == cached.version {
		return cached.keys
	}
	sorted := make([]shardKey, len(keys))
	for i, key := range keys {
		sorted[i] = shardKey{s.n.Shard(key).ID(), key}
	}
	slices.SortFunc(sorted, shardKey.compare)
	sorted = slices.Compact(sorted) // A run that does not return reports its key a second time.
	s.failing.Store(&failingList{version, sorted})
	return sorted
}

// keysIn yields the keys that match r, without its limit.
func keysIn(r *bridge.TaskRange, sorted []shardKey) iter.Seq[[]byte] {
	start, found := slices.BinarySearchFunc(sorted, shardKey{r.AfterShard, string(r.AfterKey)}, shardKey.compare)
	if found {
		start++
	}
	prefix := string(r.Prefix)
	return func(yield func([]byte) bool) {
		for _, k := range sorted[start:] {
			inShard := r.Shard == 0 || r.Shard == k.shard
			if inShard && strings.HasPrefix(k.key, prefix) && !yield([]byte(k.key)) {
				return
			}
		}
	}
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
