package loops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// findAnswer asks askedAtOnce members at a time, and gives each askPatience.
	askedAtOnce = 32
	askPatience = time.Second
)

// A release may have dropped its last loop, so the warning cannot depend on a call of sweep.Loop.Run.
func init() {
	bridge.Unattended = append(bridge.Unattended, func(ctx context.Context, n bridge.Node) []finding.Finding {
		return unattended(ctx, n.(*node.Node))
	})
}

// DeclarationTopic is the topic of node.Node.Ask under which a process describes when and where it runs a loop.
func DeclarationTopic(loop string) string { return debtsPrefix(loop) + "declaration" }

// IsRunning reports whether some process runs the loop. Unless this node does, it asks the members until one of them
// does. A member that is alive but silent counts as running the loop.
func IsRunning(ctx context.Context, n *node.Node, name string) bool {
	if runsHere(n, name) {
		return true
	}
	_, isAnswered, silence := findAnswer(ctx, n, ControlKey(name), nil, func([]byte) bool { return true })
	return isAnswered || silence != nil
}

func runsHere(n *node.Node, name string) bool {
	l := Locals(n)[name]
	return l != nil && l.Running.Load()
}

// findAnswer asks the live members until one of them gives a matching answer. It fails if one of them is silent.
func findAnswer(ctx context.Context, n *node.Node, topic string, question []byte, matches func([]byte) bool) (_ []byte, found bool, _ error) {
	members := slices.DeleteFunc(slices.Collect(n.Members()), func(m node.Member) bool { return m.State != node.MemberAlive })
	for batch := range slices.Chunk(members, askedAtOnce) {
		answers, errs := syncx.TryMap(batch, func(m node.Member) ([]byte, error) {
			ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, askPatience))
			defer cancel()
			return n.Ask(ctx, m.ID, topic, question)
		})
		for i, err := range errs {
			isUnknownTopic := errors.Is(err, node.ErrNotFound)
			if !isUnknownTopic && (err != nil || matches(answers[i])) {
				return answers[i], err == nil, err
			}
		}
	}
	return nil, false, nil
}

// unattended reports the loops with a due round that no process runs. It leaves out the loops that it cannot read,
// because Health names the shards that do not answer.
func unattended(ctx context.Context, n *node.Node) []finding.Finding {
	schedules, _ := bridge.CollectShards(n, func(s *node.Shard) ([]string, error) { return scheduledLoops(ctx, s) })
	found := syncx.Map(schedules, func(name string) []finding.Finding {
		if runsHere(n, name) {
			return nil
		}
		// This read is much cheaper than the positions, and rules out nearly all loops.
		schedule, err := cron.Get(ctx, n, ScheduleName(name))
		if err != nil || schedule.Nodes > 0 || schedule.Overdue < minAllowance {
			return nil
		}
		v, err := readView(ctx, n, name)
		if err != nil || v.schedule == nil || v.isRetired() {
			return nil
		}
		if s := v.summarize(); s.Late == 0 || s.Next.IsZero() || IsRunning(ctx, n, name) {
			return nil
		}
		text := fmt.Sprintf("no process runs loop %q, although its round of %s is due", name, schedule.Next.Format(time.RFC3339))
		f := base.Work{Kind: base.WorkLoop, Name: name}.Finding(finding.LoopUnattended, text)
		return []finding.Finding{f.Advise("run the loop, or delete it")}
	})
	return finding.Limit(slices.Concat(found...), "loops that no process runs")
}

// scheduledLoops returns the names of the loops whose schedules are in a shard.
func scheduledLoops(ctx context.Context, s *node.Shard) (names []string, _ error) {
	records, err := readShard(ctx, s, keyspace.LoopSchedules, &node.ListOptions{KeysOnly: true})
	for _, r := range records {
		name, _ := keyspace.LoopOf(keyspace.ShardKey(r.Key))
		names = append(names, name)
	}
	return slices.Compact(names), err
}
