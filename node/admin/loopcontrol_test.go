//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// A roundLog has the round of each call for one key.
type roundLog struct {
	mu     sync.Mutex // guards rounds
	rounds []time.Time
}

// loop returns a loop without a period, whose calls take two seconds.
func (r *roundLog) loop(name string) sweep.Loop {
	return sweep.Loop{
		Name: name,
		Keys: func(context.Context) ([]string, error) { return []string{"acme"}, nil },
		Do: func(_ context.Context, p sweep.Part, _ string) error {
			time.Sleep(2 * time.Second)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.rounds = append(r.rounds, p.Round())
			return nil
		},
	}
}

func (r *roundLog) want(t *testing.T, when string, want ...time.Time) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.EqualFunc(r.rounds, want, time.Time.Equal) {
		t.Errorf("%s: got the rounds %v, want %v", when, r.rounds, want)
	}
}

// press follows a button of a page through its confirmation, and returns the page that reports the result.
func (s *site) press(page, action string) string {
	s.t.Helper()
	button := attribute(s.want("GET ui/"+page, "", 200, action).body, "href", action)
	form := attribute(s.want("GET ui/"+button, "", 200, "Cancel").body, "action", action)
	return s.want("GET ui/"+s.want("POST ui/"+form, "", 303, "").header.Get("Location"), "", 200, `data-live><p class="notice `).body
}

// An operator triggers, pauses, resumes and deletes a loop with Every, through a node that does not run it.
func TestClient_Loop(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(1), tokens()), t.Context()
		var log roundLog
		l := log.loop("sync")
		l.Every = 2 * time.Minute
		first := time.Now().Truncate(l.Every).UTC()
		running, stop := context.WithCancel(ctx)
		defer stop()
		go l.Run(running, c.Node(0)) // Stops with running.
		time.Sleep(20 * time.Second)

		got := must(s.Loop(ctx, l.Name))
		want := admin.Loop{
			Name: l.Name, State: admin.LoopIdle, Every: 120, Next: first.Add(l.Every), Round: first, Parts: 1, PartsFinished: 1, Done: 1, Keys: 1,
			Finished: first, FinishedAt: got.FinishedAt, Took: got.Took,
		}
		if diff := cmp.Diff([]admin.Loop{want, want}, append(must(s.Loops(ctx)), got.Loop)); diff != "" {
			t.Error(diff)
		}
		if got.Took < 2 || got.Took > 4 || got.FinishedAt.Before(first) {
			t.Errorf("got a round that ended at %v after %v s, want about 2 s", got.FinishedAt, got.Took)
		}
		harness.WantErr(t, "skip without a schedule", s.SkipLoopRounds(ctx, l.Name, first), node.ErrInvalid)
		harness.WantErr(t, "delete while it runs", s.DeleteLoop(ctx, l.Name), node.ErrHeld)

		s.press("loop?name=sync", "trigger-loop")
		time.Sleep(20 * time.Second)
		log.want(t, "after a trigger", first, first)

		check(s.PauseLoop(ctx, l.Name))
		harness.WantErr(t, "trigger while paused", s.TriggerLoop(ctx, l.Name), node.ErrConflict)
		time.Sleep(time.Until(first.Add(l.Every + 90*time.Second)))
		log.want(t, "during a pause", first, first)
		if got := must(s.Status(ctx)).Loops[0]; !got.Paused || got.Late != 0 {
			t.Errorf("got %+v, want a paused loop that is not late", got)
		}
		check(s.ResumeLoop(ctx, l.Name))
		time.Sleep(20 * time.Second)
		log.want(t, "after the pause", first, first, first.Add(l.Every))

		stop()
		time.Sleep(15 * time.Second)
		s.wantOverview([]string{"no process runs it"}, nil)
		if page := s.press("loop?name=sync", "delete-loop"); !strings.Contains(page, "There are no loops") {
			t.Errorf("got %s, want an empty list", page)
		}
		s.wantOverview(nil, []string{"<h2>Loops"})
	})
}

// An operator skips missed rounds. The schedule behind the loop is neither listed nor open to cron's routes.
func TestClient_ScheduledLoop(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		var log roundLog
		var mailDown atomic.Bool
		l := log.loop("invoices")
		l.Schedule = cron.Every(time.Minute)
		l.Finished = func(context.Context, sweep.Status) error {
			if mailDown.Load() {
				return errors.New("no <mail> server")
			}
			return nil
		}
		running, stop := context.WithCancel(ctx)
		defer stop()
		go l.Run(running, c.Node(0)) // Stops with running.
		time.Sleep(time.Second)
		check(s.PauseLoop(ctx, l.Name))
		first := must(s.Loop(ctx, l.Name)).Next
		time.Sleep(time.Until(first.Add(3*time.Minute + time.Second)))
		if got := must(s.Loop(ctx, l.Name)); !got.Scheduled || got.Schedule == "" || !got.Next.Equal(first) || got.Late != 0 || got.Error != "" {
			t.Errorf("got %+v, want a scheduled loop that owes the round of %v, without a delay or an error", got, first)
		}

		const private = "oarlock/sweep/invoices"
		_, historyErr := s.ScheduleRuns(ctx, private)
		for _, err := range []error{
			historyErr, s.TriggerSchedule(ctx, private), s.PauseSchedule(ctx, private), s.ResumeSchedule(ctx, private),
			s.DeleteSchedule(ctx, private), s.CompleteSchedule(ctx, private, first),
		} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), `the loop "invoices"`) {
				t.Errorf("got %v for the loop's schedule, want a refusal that names the loop", err)
			}
		}
		s.want("GET ui/cron", "", 200, "There are no schedules")

		harness.WantErr(t, "skip the future", s.SkipLoopRounds(ctx, l.Name, time.Now().Add(time.Hour)), node.ErrInvalid)
		s.press("loop?name=invoices", "skip-loop-rounds")
		check(s.SkipLoopRounds(ctx, l.Name, first.Add(time.Minute)))
		time.Sleep(time.Second) // The worker follows the schedule during the pause, and computes the next due time.
		if got := must(s.Loop(ctx, l.Name)); got.InRound() || !got.Next.Equal(first.Add(2*time.Minute)) || !got.Skipped.Equal(first.Add(time.Minute)) {
			t.Errorf("got %+v, want a loop that has skipped two rounds", got)
		}
		s.press("loop?name=invoices", "resume-loop")
		harness.WantErr(t, "trigger with a schedule", s.TriggerLoop(ctx, l.Name), node.ErrInvalid)
		time.Sleep(45 * time.Second)
		log.want(t, "after two skips", first.Add(2*time.Minute), first.Add(3*time.Minute))

		mailDown.Store(true)
		time.Sleep(45 * time.Second)
		s.want("GET ui/loop?name=invoices", "", 200, "no &lt;mail&gt; server")
		s.wantOverview([]string{">failing<"}, []string{">idle<", " running</span>"})

		stop()
		time.Sleep(3 * time.Minute)
		page := s.want("GET ui/loop?name=invoices", "", 200, "Skip all due rounds").body
		_, rest, _ := strings.Cut(page, "Skip oldest round")
		s.want("POST ui/"+attribute(rest, "href", "skip-loop-rounds"), "", 303, "")
		if page := s.want("GET ui/loop?name=invoices", "", 200, "all rounds up to").body; strings.Contains(page, "no &lt;mail") {
			t.Errorf("got %s, want no error of a skipped round", page)
		}
		mailDown.Store(false)
		go l.Run(ctx, c.Node(0)) // Stops with the test.
		time.Sleep(time.Minute)
		log.want(t, "after skipping all", first.Add(2*time.Minute), first.Add(3*time.Minute), first.Add(4*time.Minute), first.Add(8*time.Minute))
	})
}

// After a restore, the page says that a loop is held, and skips a round that ran after the backup.
func TestDashboard_HeldLoop(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		var log roundLog
		l := log.loop("invoices")
		l.Schedule = cron.Every(time.Minute)
		first := time.Now().Truncate(time.Minute).Add(time.Minute)
		go l.Run(ctx, c.Node(0)) // Stops with the node.
		time.Sleep(5 * time.Second)
		var backup bytes.Buffer
		must(c.Node(0).Backup(ctx, &backup, nil))
		time.Sleep(time.Until(first.Add(20 * time.Second)))
		c.Kill(0)
		c.Restore(0, bytes.NewReader(backup.Bytes()))
		c.Restart(0)
		go l.Run(ctx, c.Node(0)) // Stops with the test.
		time.Sleep(time.Until(first.Add(70 * time.Second)))

		s := serve(t, c.Node(0), tokens())
		s.want("GET ui/loop?name=invoices", "", 200, ">jobs are held<")
		if jobs := must(s.HeldJobs(ctx)); len(jobs) > 0 {
			t.Errorf("got the held jobs %+v, want none for the loop's schedule", jobs)
		}
		s.press("loop?name=invoices", "skip-loop-rounds")
		check(s.ResumeJobs(ctx))
		time.Sleep(20 * time.Second)
		log.want(t, "after the restore", first, first.Add(time.Minute))
	})
}

// Without a quorum, each route names that cause. No route calls the loop unknown, or the list empty.
func TestClient_LoopWithoutQuorum(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		c.Kill(1)
		c.Kill(2)
		time.Sleep(20 * time.Second)
		_, listErr := s.Loops(ctx)
		_, getErr := s.Loop(ctx, "a")
		for i, err := range []error{
			listErr, getErr, s.PauseLoop(ctx, "a"), s.TriggerLoop(ctx, "a"), s.DeleteLoop(ctx, "a"), s.SkipLoopRounds(ctx, "a", time.Now()),
		} {
			harness.WantErr(t, fmt.Sprint("call ", i), err, node.ErrNoQuorum)
		}
	})
}

// A typing error creates no loop.
func TestClient_UnknownLoop(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		for name, want := range map[string]error{"typo": node.ErrNotFound, "": node.ErrInvalid, strings.Repeat("x", 129): node.ErrInvalid} {
			_, err := s.Loop(ctx, name)
			for i, err := range []error{
				err, s.PauseLoop(ctx, name), s.ResumeLoop(ctx, name), s.TriggerLoop(ctx, name), s.DeleteLoop(ctx, name),
				s.SkipLoopRounds(ctx, name, time.Now()),
			} {
				harness.WantErr(t, fmt.Sprintf("call %d for %q", i, name), err, want)
			}
		}
		s.want("GET ui/loops", "", 200, "There are no loops")
	})
}

// Odd names, keys and errors stay text, and each button reaches the loop that its page shows.
func TestDashboard_LoopWithOddText(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		names := []string{"a", "a/b", "a?control", "a%2Fb", "..", " a", escapes, binary}
		for _, name := range names {
			go sweep.Loop{ // Stops with the test.
				Name: name, Every: time.Hour,
				Keys: func(context.Context) ([]string, error) { return []string{binary}, nil },
				Do:   func(context.Context, sweep.Part, string) error { return errors.New(binary) },
			}.Run(ctx, c.Node(0))
		}
		time.Sleep(time.Minute)
		for i, name := range names {
			address := "loop?name=" + url.QueryEscape(name)
			if list := s.want("GET ui/loops", "", 200, "").body; !strings.Contains(html.UnescapeString(list), `"`+address+`"`) || !harmless(list) {
				t.Errorf("got %s, want a harmless page with a link to %s", list, address)
			}
			page := s.press(address, "pause-loop")
			if strings.Contains(page, "<x-bad") || !harmless(page) || strings.Count(page, "&lt;x-bad") < 2 {
				t.Errorf("%q: got %s, want the key and its error as text", name, page)
			}
			got := must(s.Loop(ctx, name))
			if !got.Paused || len(got.Failures) != 1 || got.Failures[0].Key != binary || !strings.Contains(got.Failures[0].Error, markup) {
				t.Errorf("%q: got %+v, want a paused loop with its key and error", name, got)
			}
			if paused := slices.DeleteFunc(must(s.Loops(ctx)), func(l admin.Loop) bool { return !l.Paused }); len(paused) != i+1 {
				t.Errorf("got %d paused loops after pausing %q, want %d", len(paused), name, i+1)
			}
		}
	})
}
