package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/sweep"
)

// bill runs a job and a loop with the name q.Key. The cron expression q.Value is in the zone that is q.Count hours
// east of UTC. The record NAME/job lists the due times of the job, and the records NAME/a and NAME/b list those
// of the loop's two keys.
func bill(n *node.Node, q protocol.Request) error {
	zone := time.FixedZone("office", q.Count*3600)
	schedule, err := cron.Parse(q.Value, zone)
	if err != nil {
		return err
	}
	invoice := func(ctx context.Context, customer string, due time.Time) error {
		key, text := q.Key+"/"+customer, due.In(zone).Format(time.RFC3339)
		_, err := n.Shard(key).Update(ctx, key, func(old []byte) ([]byte, error) {
			all := append(strings.Fields(string(old)), text)
			return []byte(strings.Join(slices.Compact(all), " ")), nil // A retry adds nothing.
		})
		return err
	}
	background(q, func(ctx context.Context) error {
		return cron.Run(ctx, n, q.Key, schedule, &cron.Options{Start: q.Start}, func(ctx context.Context, job cron.Job) error {
			return invoice(ctx, "job", job.Due)
		})
	})
	l := sweep.Loop{Name: q.Key, Schedule: schedule, Start: q.Start}
	l.Keys = func(context.Context) ([]string, error) { return []string{"a", "b"}, nil }
	l.Do = func(ctx context.Context, p sweep.Part, key string) error { return invoice(ctx, key, p.Round()) }
	background(q, func(ctx context.Context) error { return l.Run(ctx, n) })
	return nil
}
