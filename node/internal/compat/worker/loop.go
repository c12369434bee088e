package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/sweep"
)

// loop executes an operation on the loop that the request's key names.
func loop(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "loop":
		return r, runLoop(n, q)
	case "scheduled-loop":
		return r, runScheduledLoop(n, q)
	case "pause-loop":
		return r, sweep.Pause(ctx, n, q.Key)
	case "redo":
		return r, sweep.Redo(ctx, n, q.Key, q.Start, q.Value)
	case "loop-history":
		return asJSON(sweep.History(ctx, n, q.Key))
	}
	return asJSON(sweep.Get(ctx, n, q.Key))
}

// runLoop slowly visits the keys in the request's value, and counts the visits in a record for each key. The
// rounds are ten years apart.
func runLoop(n *node.Node, q protocol.Request) error {
	l := sweep.Loop{Name: q.Key, Every: 3650 * 24 * time.Hour, Concurrency: 1}
	l.Keys = func(context.Context) ([]string, error) { return strings.Fields(q.Value), nil }
	l.Do = func(ctx context.Context, p sweep.Part, key string) error {
		if key == protocol.DeadlyKey {
			go func() { panic("the key crashes the process as requested") }() // Ends the process.
			<-ctx.Done()
		}
		time.Sleep(50 * time.Millisecond)
		_, err := p.Shard().Guarded(p).Add(ctx, key, 1)
		return err
	}
	background(q, func(ctx context.Context) error { return l.Run(ctx, n) })
	return nil
}

// runScheduledLoop runs the protocol.ScheduledLoop in the request's value. The record with the loop's name has the
// latest finished round as JSON.
func runScheduledLoop(n *node.Node, q protocol.Request) error {
	var spec protocol.ScheduledLoop
	if err := json.Unmarshal([]byte(q.Value), &spec); err != nil {
		return err
	}
	l := sweep.Loop{Name: q.Key, Schedule: spec.Due}
	l.Page = func(_ context.Context, p sweep.Part, after string) ([]string, error) {
		return slices.DeleteFunc(slices.Sorted(slices.Values(spec.Keys)), func(key string) bool {
			rounds, isLimited := spec.ListedIn[key]
			return key <= after || !p.Contains(key) || isLimited && !slices.ContainsFunc(rounds, p.Round().Equal)
		}), nil
	}
	l.Do = func(ctx context.Context, p sweep.Part, key string) error {
		if first, fails := spec.FailsFrom[key]; fails && !p.Round().Before(first) {
			return errors.New("the key fails as requested")
		}
		if spec.StopsAt.IsZero() {
			return nil
		}
		name, digit := q.Key+"/"+key, '0'+byte(slices.IndexFunc(spec.Due, p.Round().Equal))
		_, err := n.Shard(name).Update(ctx, name, func(rounds []byte) ([]byte, error) {
			if slices.Contains(rounds, digit) { // Like a primary key, this makes a repeated call harmless.
				return rounds, nil
			}
			return append(rounds, digit), nil
		})
		return err
	}
	l.Finished = func(ctx context.Context, s sweep.Status) error {
		round, _ := json.Marshal(s.Round) // A due time always encodes.
		_, err := n.Shard(q.Key).Put(ctx, q.Key, round, nil)
		if s.Round.Equal(spec.StopsAt) && err == nil {
			<-ctx.Done()
		}
		return err
	}
	background(q, func(ctx context.Context) error { return l.Run(ctx, n) })
	return nil
}
