//go:build unix

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// childConfig holds the flags of one service process.
type childConfig struct {
	*procs.Program
	bills string
	first int64 // Unix seconds
	dates int
}

// Kinds of reports. A process prints one JSON object per line.
const (
	isOpen    = "open"      // the node listens at Addr
	begins    = "begins"    // attempt number Attempt for Date has started under Token
	completed = "completed" // the completion of that attempt is recorded
	failed    = "failed"    // that attempt ended with Err
	recorded  = "recorded"  // the answer to a request: Completed, or Err
)

type report struct {
	Kind      string
	Addr      string     `json:",omitempty"`
	Date      string     `json:",omitempty"`
	Token     node.Token `json:",omitempty"`
	Attempt   int        `json:",omitempty"`
	Completed int        `json:",omitempty"`
	Err       string     `json:",omitempty"`
}

// nights is a schedule of count nights that last one second each.
type nights struct {
	start time.Time
	count int
}

func (n nights) Next(after time.Time) time.Time {
	next := cron.Every(time.Second).Next(after)
	if next.Sub(n.start) > time.Duration(n.count)*time.Second {
		return time.Time{}
	}
	return next
}

// date returns the date that a due time stands for.
func (n nights) date(due time.Time) string { return dateOf(int(due.Sub(n.start)/time.Second) - 1) }

// dateOf returns the date of night i, counting from 0.
func dateOf(i int) string {
	return time.Date(2026, time.November, 29+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// report tells the audit how an attempt ended.
func (s *service) report(job cron.Job, err error) {
	r := report{Kind: completed, Date: s.nights.date(job.Due), Token: job.Token}
	if err != nil {
		r.Kind, r.Err = failed, err.Error()
	}
	s.say(r)
}

// runChild runs one service process. Each input line asks for the schedule's status. The process
// ends when its input ends, so that it cannot outlive its parent.
func runChild(c childConfig, in io.Reader, out io.Writer) error {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	// The short SessionTTL suits a night of one second. In production keep the defaults of Shards
	// and SessionTTL, or a long run restarts whenever the owner of its shard dies.
	n, err := node.Open(ctx, node.Config{
		Name: c.Name, Dir: c.Dir, Bind: c.Bind, Join: c.Join,
		Bootstrap: 3, Shards: 1, SessionTTL: time.Second,
	})
	if err != nil {
		return fmt.Errorf("open %s: %w", c.Name, err)
	}
	say := procs.Teller[report](out)
	say(report{Kind: isOpen, Addr: n.Addr()})
	s := &service{node: n, nights: nights{time.Unix(c.first-1, 0), c.dates}, bills: c.bills, say: say}
	var running sync.WaitGroup
	running.Go(func() { // stops when the node closes
		say(report{Kind: failed, Err: s.run(ctx).Error()})
	})
	for lines := bufio.NewScanner(in); lines.Scan(); {
		status, err := cron.Get(ctx, n, "billing")
		r := report{Kind: recorded, Completed: int(status.Completed)}
		if err != nil {
			r.Err = err.Error()
		}
		say(r)
	}
	defer running.Wait()
	return n.Close()
}
