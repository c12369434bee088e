package main

import (
	"cmp"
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
	s := scheduledLoop{node: n, name: q.Key}
	if err := json.Unmarshal([]byte(q.Value), &s.ScheduledLoop); err != nil {
		return err
	}
	l := sweep.Loop{Name: s.name, Schedule: s.Due, Start: s.Start, Page: s.page, Do: s.do, Finished: s.finish}
	background(q, func(ctx context.Context) error { return l.Run(ctx, n) })
	return nil
}

type scheduledLoop struct {
	protocol.ScheduledLoop
	node *node.Node
	name string
}

func (s scheduledLoop) page(_ context.Context, p sweep.Part, after string) ([]string, error) {
	return slices.DeleteFunc(slices.Sorted(slices.Values(s.Keys)), func(key string) bool {
		rounds, isLimited := s.ListedIn[key]
		return key <= after || !p.Contains(key) || isLimited && !slices.ContainsFunc(rounds, p.Round().Equal)
	}), nil
}

func (s scheduledLoop) do(ctx context.Context, p sweep.Part, key string) error {
	if first, fails := s.FailsFrom[key]; fails && !p.Round().Before(first) {
		if _, err := s.get(ctx, s.name+protocol.RepairedSuffix); err != nil {
			return errors.New("the key fails as requested")
		}
	}
	name := s.name + "/" + key
	digit := '0' + byte(slices.IndexFunc(s.Due, p.Round().Equal))
	_, err := s.node.Shard(name).Update(ctx, name, func(rounds []byte) ([]byte, error) {
		if slices.Contains(rounds, digit) { // Like a primary key, this makes a repeated call harmless.
			return rounds, nil
		}
		return append(rounds, digit), nil
	})
	return err
}

func (s scheduledLoop) finish(ctx context.Context, status sweep.Status) error {
	// A shutdown must not interrupt the writes, because a retry would then add a second report.
	writing := context.WithoutCancel(ctx)
	round, _ := json.Marshal(status.Round) // A due time always encodes.
	if _, err := s.node.Shard(s.name).Put(writing, s.name, round, nil); err != nil {
		return err
	}
	if err := s.report(writing, slices.IndexFunc(s.Due, status.Round.Equal)); err != nil {
		return err
	}
	if status.Round.Equal(s.StopsAt) {
		<-ctx.Done()
	}
	return nil
}

// report counts the keys that have had a round, and appends the result to the loop's reports.
func (s scheduledLoop) report(ctx context.Context, round int) error {
	r := protocol.Report{Round: round}
	for _, key := range s.Keys {
		rounds, err := s.get(ctx, s.name+"/"+key)
		if err != nil && !errors.Is(err, node.ErrNotFound) {
			return err
		}
		if slices.Contains(rounds, '0'+byte(round)) {
			r.Served++
		}
	}
	name := s.name + protocol.ReportsSuffix
	_, err := s.node.Shard(name).Update(ctx, name, func(old []byte) ([]byte, error) {
		var all []protocol.Report
		if err := json.Unmarshal([]byte(cmp.Or(string(old), "[]")), &all); err != nil {
			return nil, err
		}
		return json.Marshal(append(all, r))
	})
	return err
}

func (s scheduledLoop) get(ctx context.Context, key string) ([]byte, error) {
	r, err := s.node.Shard(key).Get(ctx, key)
	return r.Value, err
}
