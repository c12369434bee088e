package workload

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/cron"
)

const (
	cronName   = "schedule"
	cronPeriod = 3 * time.Second
)

// dueNumber numbers the due times consecutively. Another time gets the number of the last due time
// before it.
func dueNumber(t time.Time) uint64 { return uint64(t.UnixNano() / int64(cronPeriod)) }

// schedules has all nodes run one cron schedule, of which some attempts fail. After healing, the
// schedule must catch up.
func schedules(c *Client) {
	c.Go(func(ctx context.Context) {
		c.Cron(ctx, rand.IntN(2) == 0, func(context.Context) error {
			// The attempt ignores its loss, so that it also tries to complete when it is too late.
			if !sleep(ctx, rand.N(cronPeriod/3)) || rand.IntN(8) == 0 {
				return errors.New("a planned failure")
			}
			return nil
		})
	})
	c.Loop("cron", time.Second, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		s, err := cron.Get(ctx, c.N, cronName)
		if err != nil {
			return false
		}
		if s.Completed > 0 {
			c.Record(history.Event{
				Kind: history.CronStatus, Name: cronName,
				Revision: dueNumber(s.Last), Token: uint64(s.LastToken), Value: strconv.FormatInt(s.Completed, 10),
			})
		}
		return s.Overdue < cronPeriod
	})
}

// Cron takes part in the schedule until ctx ends or the node closes. It records each call of work. With watch,
// it tracks each run, which then gives up when it is lost. Otherwise a run also tries to complete when it is too late.
func (c *Client) Cron(ctx context.Context, watch bool, work func(context.Context) error) {
	var e history.Event // the attempts of one node run in turn
	options := &cron.Options{
		Start: time.Now(), Backoff: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		AfterAttempt: func(_ cron.Job, err error) { c.Finish(e, outcome(err)) },
	}
	// If Run ends for another reason, the schedule falls behind and the recovery check fails.
	_ = cron.Run(ctx, c.N, cronName, cron.Every(cronPeriod), options, func(held context.Context, job cron.Job) error {
		e = c.Begin(history.Event{
			Kind: history.CronRun, Shard: c.N.Shard(cronName).ID(), Name: cronName,
			Token: uint64(job.Token), Revision: dueNumber(job.Due), Previous: dueNumber(job.Prev),
		})
		if watch {
			defer c.Track(cronName, e.Shard, job.Hold)()
		}
		if err := work(held); err != nil {
			return err
		}
		e.Value = history.WorkDone
		c.Emit(e)
		return nil
	})
}
