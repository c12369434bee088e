package metrics

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
)

// entitySource reports this node's work for each kind. Overdue alarms and messages are reported by the
// owners of their shards, which read them locally and do not depend on a worker.
func entitySource() *source {
	var (
		active   = gauge("oarlock_entities_active", "Entities in this node's memory.", "kind")
		memory   = gauge("oarlock_entities_memory_bytes", "Memory of this node's idle entities.", "kind")
		calls    = counter("oarlock_entity_calls_total", "Attempts of calls that this node served.", "kind", "operation", "outcome")
		alarms   = counter("oarlock_entity_alarms_total", "Attempts of alarms on this node.", "kind", "outcome")
		overdue  = gauge("oarlock_entity_overdue_alarms", "Overdue alarms in the shards that this node owns.", "kind")
		longest  = gauge("oarlock_entity_overdue_seconds", "How long the oldest of those alarms has been due.", "kind")
		messages = counter("oarlock_entity_messages_total", "Attempts of this node to deliver the messages that a kind has sent.", "kind", "outcome")
		backlog  = gauge("oarlock_entity_message_backlog", "Messages that this node has yet to deliver.", "kind")
		stuck    = gauge("oarlock_entity_overdue_messages", "Failing or overdue messages in the shards that this node owns.", "kind")
		oldest   = gauge("oarlock_entity_overdue_message_seconds", "The age of the oldest of those messages.", "kind")
		kinds    []entity.KindInfo // the last list, which stands in while its shard has no quorum
	)
	describe := func(kind string, s entity.Stats) (samples []prometheus.Metric) {
		for name, c := range s.Calls {
			for outcome, count := range map[string]uint64{"ok": c.OK, "failed": c.Failed, "refused": c.Refused, "retried": c.Retried} {
				samples = append(samples, calls.sample(float64(count), kind, name, outcome))
			}
		}
		for outcome, count := range map[string]uint64{"ok": s.Alarms.OK, "failed": s.Alarms.Failed, "retried": s.Alarms.Retried} {
			samples = append(samples, alarms.sample(float64(count), kind, outcome))
		}
		for outcome, count := range map[string]uint64{"ok": s.Messages.OK, "failed": s.Messages.Failed, "retried": s.Messages.Retried} {
			samples = append(samples, messages.sample(float64(count), kind, outcome))
		}
		return append(samples, backlog.sample(float64(s.Backlog), kind), active.sample(float64(s.Active), kind), memory.sample(float64(s.Memory), kind))
	}
	read := func(ctx context.Context, n *node.Node) (samples []prometheus.Metric, failures error) {
		listing, cancel := context.WithTimeout(ctx, readTimeout/3)
		defer cancel()
		current, failures := entity.Kinds(listing, n)
		if failures == nil {
			kinds = current
		}
		for _, kind := range kinds {
			if stats, err := entity.StatsOf(ctx, n, kind.Name); err == nil {
				samples = append(samples, describe(kind.Name, stats)...)
			}
			count, late, err := overdueAlarms(ctx, n, kind.Name)
			failures = errors.Join(failures, err)
			if err == nil {
				samples = append(samples, overdue.sample(float64(count), kind.Name), longest.sample(late.Seconds(), kind.Name))
			}
			count, late, err = overdueMessages(ctx, n, kind.Name)
			failures = errors.Join(failures, err)
			if err == nil {
				samples = append(samples, stuck.sample(float64(count), kind.Name), oldest.sample(late.Seconds(), kind.Name))
			}
		}
		return samples, failures
	}
	return &source{name: "entities", families: []family{active, memory, calls, alarms, overdue, longest, messages, backlog, stuck, oldest}, read: read}
}

func overdueAlarms(ctx context.Context, n *node.Node, kind string) (count int, longest time.Duration, err error) {
	for shard := range n.Shards() {
		if _, owned := shard.Owned(); !owned {
			continue
		}
		alarms, err := entity.Overdue(ctx, n, kind, shard.ID())
		if err != nil {
			return 0, 0, err
		}
		count += len(alarms)
		if len(alarms) > 0 {
			longest = max(longest, time.Since(alarms[0].Due))
		}
	}
	return count, longest, nil
}

// maxCountedMessages bounds the messages that a scrape reads from one shard.
const maxCountedMessages = 10_000

func overdueMessages(ctx context.Context, n *node.Node, kind string) (count int, oldest time.Duration, _ error) {
	for shard := range n.Shards() {
		if _, owned := shard.Owned(); !owned {
			continue
		}
		limit := count + maxCountedMessages
		for m, err := range entity.OverdueMessages(ctx, n, kind, shard.ID()) {
			if err != nil {
				return 0, 0, err
			}
			count, oldest = count+1, max(oldest, time.Since(m.Sent))
			if count == limit {
				break
			}
		}
	}
	return count, oldest, nil
}
