package sweep_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

func validLoop() sweep.Loop {
	return sweep.Loop{
		Name: "billing", Every: time.Minute,
		Keys: func(context.Context) ([]string, error) { return []string{"b", "", "a", "b"}, nil },
		Do:   func(context.Context, sweep.Part, string) error { return nil },
	}
}

// A bad setting is refused with the name of its field, and so is a second loop with the same name.
func TestLoop_Run_Refusals(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		page := func(context.Context, sweep.Part, string) ([]string, error) { return nil, nil }
		for _, test := range []struct {
			want   string
			change func(*sweep.Loop)
		}{
			{"Name", func(l *sweep.Loop) { l.Name = "" }},
			{"Name", func(l *sweep.Loop) { l.Name = strings.Repeat("n", 129) }},
			{"Every", func(l *sweep.Loop) { l.Every = 0 }},
			{"Every", func(l *sweep.Loop) { l.Every = 60 }},
			{"Every", func(l *sweep.Loop) { l.Every = syncx.Never }},
			{"Offset", func(l *sweep.Loop) { l.Offset = -time.Second }},
			{"Offset", func(l *sweep.Loop) { l.Offset = l.Every }},
			{"Timeout", func(l *sweep.Loop) { l.Timeout = 5 }},
			{"Timeout", func(l *sweep.Loop) { l.Timeout = -time.Second }},
			{"Concurrency", func(l *sweep.Loop) { l.Concurrency = -1 }},
			{"Concurrency", func(l *sweep.Loop) { l.Concurrency = 10_001 }},
			{"Keys or Page", func(l *sweep.Loop) { l.Keys = nil }},
			{"Keys or Page", func(l *sweep.Loop) { l.Page = page }},
			{"Do or DoBatch", func(l *sweep.Loop) { l.Do = nil }},
			{"Do or DoBatch", func(l *sweep.Loop) { l.DoBatch = func(context.Context, sweep.Part, []string) error { return nil } }},
			{"needs DoBatch", func(l *sweep.Loop) { l.Batch = 10 }},
			{"Batch is -1", func(l *sweep.Loop) { l.Batch = -1 }},
			{"Batch is 10001", func(l *sweep.Loop) { l.Batch = 10_001 }},
			{"beside Schedule", func(l *sweep.Loop) { l.Schedule = cron.Every(time.Minute) }},
			{"Schedule is unusable", func(l *sweep.Loop) { l.Schedule = cron.Daily(25, 0, time.UTC) }},
			{"needs a Schedule", func(l *sweep.Loop) { l.Finished = func(context.Context, sweep.Status) error { return nil } }},
		} {
			l := validLoop()
			test.change(&l)
			if err := l.Run(t.Context(), c.Node(0)); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want ErrInvalid with %q", err, test.want)
			}
		}
		harness.WantErr(t, "no node", validLoop().Run(t.Context(), nil), node.ErrInvalid)

		first := make(chan error)
		go func() { first <- validLoop().Run(t.Context(), c.Node(0)) }() // Stops with the node.
		time.Sleep(time.Second)
		harness.WantErr(t, "the same name", validLoop().Run(t.Context(), c.Node(0)), node.ErrConflict)
		c.Shutdown(0)
		harness.WantErr(t, "after the shutdown", <-first, node.ErrClosed)
	})
}

// Do gets each key once, without the empty key, and can write under its Part until the hold ends.
func TestPart(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		var last sweep.Part
		var keys []string
		l := validLoop()
		l.Concurrency = 1
		l.Do = func(ctx context.Context, p sweep.Part, key string) error {
			last = p
			keys = append(keys, key)
			_, err := p.Shard().Guarded(p).Put(ctx, key, nil, nil)
			return err
		}
		began := time.Now()
		harness.WantErr(t, "Run", l.Run(harness.Within(t, time.Second), c.Node(0)), context.DeadlineExceeded)
		if !slices.Equal(keys, []string{"a", "b"}) || !harness.Has(t, c.Node(0).ShardAt(1), "b") {
			t.Errorf("got calls for %q, want a and b with their records", keys)
		}
		if o, _ := last.Unwrap().(node.Ownership); last.Index() != 1 || last.Token() == 0 || last.Token() != o.Token() {
			t.Errorf("got index %d and token %d under %v, want shard 1 with its ownership's token", last.Index(), last.Token(), o)
		}
		if got, want := last.Round(), began.Truncate(time.Minute).UTC(); got != want {
			t.Errorf("got the round %v, want %v", got, want)
		}
		var zero sweep.Part
		if zero.Contains("a") || !errors.Is(zero.Check(), node.ErrNotHeld) || !zero.Round().IsZero() {
			t.Error("the zero Part holds something")
		}
	})
}

// Health names a bad key, the other keys are served once in each round, and nothing moves.
func TestLoop_BadKeys(t *testing.T) {
	ignoring := func(selected selector) fault {
		return func(_ context.Context, i int, key string) error {
			if selected(i, key) {
				time.Sleep(115 * time.Second) // This ends shortly before the test does.
			}
			return nil
		}
	}
	exiting := func(selected selector) fault {
		return func(_ context.Context, i int, key string) error {
			if selected(i, key) {
				runtime.Goexit()
			}
			return nil
		}
	}
	for title, test := range map[string]struct {
		kind func(selector) fault
		bad  func(string) bool
	}{
		"Errors":         {failing, isEveryTenth},
		"Timeouts":       {hanging, isEveryTenth},
		"Panic":          {panicking, isCustomer(7)},
		"Goexit":         {exiting, isEveryTenth},
		"IgnoredTimeout": {ignoring, isEveryTenth},
	} {
		s := setting{Loop: sweep.Loop{Every: 40 * time.Second, Concurrency: 4}, nodes: 1, shards: 2, customers: 100, fault: test.kind(workFor(test.bad))}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(105 * time.Second)
				if got := f.tally(test.bad); got.least != 3 || got.most != 3 || got.holds != 2 {
					t.Errorf("got %+v, want three calls for each good key under two holds", got)
				}
				f.wantHealth(node.VerdictHealthy, `loop "billing" keeps failing for key "c00007"`)
				if got := f.summary(); got.Failing == 0 || got.Finished != got.Round || got.Late != 0 {
					t.Errorf("got %+v, want a finished round with failing keys", got)
				}
				f.setFault(nil)
				time.Sleep(time.Minute)
				f.wantHealth(node.VerdictHealthy, "")
				f.awaitServed(time.Minute, nil)
			})
		})
	}
}

// A Page that would miss keys, or list them for ever, is reported with the cause.
func TestLoop_WrongPage(t *testing.T) {
	keys := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	matching := func(matches func(string) bool) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !matches(key) })
	}
	for title, test := range map[string]struct {
		page         func(p sweep.Part, after string) []string
		want         string
		wantFinished bool
	}{
		"IgnoresAfter": {
			page: func(p sweep.Part, _ string) []string { return matching(p.Contains) },
			want: "must return the keys that follow its argument after",
		},
		"WrongOrder": {
			page: func(p sweep.Part, after string) []string {
				page := matching(func(key string) bool { return key > after && p.Contains(key) })
				slices.Reverse(page)
				return page[:min(len(page), 2)]
			},
			want: "in a fixed order",
		},
		"WrongShardColumn": {
			page: func(p sweep.Part, after string) []string {
				return matching(func(key string) bool { return key > after && int(key[0])%2+1 == p.Index() })
			},
			want: "fill the shard column with n.Shard(key).ID()", wantFinished: true,
		},
		"IncludesAfter": {
			page: func(p sweep.Part, after string) []string {
				page := matching(func(key string) bool { return key >= after && p.Contains(key) })
				return page[:min(len(page), 2)]
			},
			wantFinished: true,
		},
	} {
		s := setting{Loop: sweep.Loop{Every: time.Hour}, nodes: 1, shards: 2}
		s.Page = func(_ context.Context, p sweep.Part, after string) ([]string, error) { return test.page(p, after), nil }
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(50 * time.Second)
				f.keys = keys
				h, _ := f.Node(0).Health(t.Context())
				f.wantHealth(h.Verdict, test.want)
				if got := f.summary(); got.Finished.IsZero() == test.wantFinished {
					t.Errorf("got %+v, want finished %v", got, test.wantFinished)
				}
				if got := f.tally(nil); got.most > 1 || test.want == "" && got.never > 0 {
					t.Errorf("got %+v, want no repeat, and no missed key without a warning", got)
				}
			})
		})
	}
}

// Health warns while the rounds last longer than Every.
func TestLoop_LongRounds(t *testing.T) {
	slow := func(ctx context.Context, _ int, _ string) error {
		syncx.Sleep(ctx, 900*time.Millisecond)
		return nil
	}
	s := setting{Loop: sweep.Loop{Every: 30 * time.Second}, nodes: 1, shards: 2, customers: 1600, fault: slow}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(80 * time.Second)
		f.wantHealth(node.VerdictHealthy, `the rounds of loop "billing" last longer than 30s: raise Concurrency or Every`)
		if got := f.summary(); got.Late < 15*time.Second {
			t.Errorf("got %+v, want a late round", got)
		}
		f.setFault(nil)
		time.Sleep(70 * time.Second)
		f.wantHealth(node.VerdictHealthy, "")
	})
}
