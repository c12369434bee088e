package task

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node"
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
	var a bridge.TaskAnswer
	keys, limit := slices.Values(q.Keys), len(q.Keys)
	switch {
	case q.Failing != nil:
		keys, limit = keysIn(q.Failing, failing), q.Failing.Limit
	case q.OnDemand != nil:
		keys, limit = keysIn(q.OnDemand, s.keysOnDemand()), q.OnDemand.Limit
	case len(q.Keys) == 0: // Counting visits every task, which the pages of a listing must not do.
		a = s.count()
	}
	a.Failing, a.NotRunning = len(failing), !s.running.Load()
	a.Candidacy = new(s.candidacy())
	for key := range keys {
		if len(a.Tasks) >= limit {
			break
		}
		if r := s.report(string(key)); r.State != "" {
			f := s.rt.Failures.Latest(s.workOf(string(key)))
			r.Key, r.Error, r.At, r.Count, r.KeepsFailing = key, []byte(f.Error), f.At, f.Count, f.KeepsFailing
			a.Tasks = append(a.Tasks, r)
		}
	}
	return json.Marshal(a)
}

// ask puts a question to a node. If the node does not know the set, the answer is that the node
// does not run the set.
func (s *localSet) ask(ctx context.Context, id string, q bridge.TaskQuestion) (a bridge.TaskAnswer, _ error) {
	question, _ := json.Marshal(q) // Bytes and integers always encode.
	answer, err := s.n.Ask(ctx, id, bridge.TaskTopic(s.name), question)
	if errors.Is(err, node.ErrNotFound) {
		return bridge.TaskAnswer{NotRunning: true}, nil
	}
	if err == nil {
		err = json.Unmarshal(answer, &a)
	}
	return a, err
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

// keysOnDemand returns the sorted keys that run on demand.
func (s *localSet) keysOnDemand() (sorted []shardKey) {
	for _, h := range s.allHolders() {
		for _, supervisor := range h.allSupervisors() {
			if supervisor.demand != nil {
				sorted = append(sorted, shardKey{h.mirror.shard.ID(), supervisor.key})
			}
		}
	}
	slices.SortFunc(sorted, shardKey.compare)
	return sorted
}
