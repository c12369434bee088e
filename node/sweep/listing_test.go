//go:build integration

package sweep_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/sweep"
)

// A Page that filters its rows with Contains serves each key once, although many of its pages are empty.
func TestLoop_PageFilters(t *testing.T) {
	rows := func(keys []string, after string) []string {
		next, _ := slices.BinarySearch(keys, after)
		return keys[next:min(next+5, len(keys))] // This includes after.
	}
	keep := func(keys []string, matches func(string) bool) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !matches(key) })
	}
	type filter func(keys []string, p sweep.Part, after string) []string
	afterQuery := func(keys []string, p sweep.Part, after string) []string {
		return keep(rows(keys, after+"\x00"), p.Contains)
	}
	for title, test := range map[string]struct {
		partitions int
		page       filter
	}{
		"Shards": {0, afterQuery},
		"Pool":   {64, afterQuery},
		"IncludesAfter": {0, func(keys []string, p sweep.Part, after string) []string {
			return keep(rows(keys, after), p.Contains)
		}},
		"ScansAllInAnyOrder": {0, func(keys []string, p sweep.Part, after string) []string {
			unordered := slices.Concat(keys[len(keys)/2:], keys[:len(keys)/2])
			page := keep(unordered, func(key string) bool { return p.Contains(key) && key > after })
			slices.Sort(page)
			return page[:min(len(page), 5)]
		}},
	} {
		s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 8, partitions: test.partitions, customers: 600, work: 200 * time.Millisecond}
		s.declare = func(f *fleet, l *sweep.Loop) {
			l.Keys = nil
			l.Page = func(_ context.Context, p sweep.Part, after string) ([]string, error) {
				return test.page(f.keys, p, after), nil
			}
		}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(4 * time.Second)
				f.redeclare(func() {})
				time.Sleep(30 * time.Second)
				if got := f.tally(nil); got.least != 1 || got.most != 1 {
					t.Errorf("got %+v, want one call for each key", got)
				}
				if got := f.summary(); got.Finished.IsZero() {
					t.Errorf("got %+v, want a finished round", got)
				}
			})
		})
	}
}

// A node calls Keys about once for each pass through its keys, even if a pass lasts much longer than Every.
func TestLoop_LongRoundsShareKeys(t *testing.T) {
	// Calls of equal length would all end at the same virtual instant, and Go's scheduler would divide the callers
	// unevenly between the shards.
	vary := func(ctx context.Context, _ int, _ string) error {
		syncx.Sleep(ctx, rand.N(100*time.Millisecond))
		return nil
	}
	for title, every := range map[string]time.Duration{"Longer": 20 * time.Second, "MuchLonger": time.Second} {
		s := setting{Loop: sweep.Loop{Every: every}, nodes: 1, shards: 8, customers: 1000, work: 450 * time.Millisecond, fault: vary}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(time.Minute)
				f.forgetCalls()
				time.Sleep(2 * time.Minute)
				if got := f.tally(nil); got.least < 3 || got.listings > got.most+2 || got.repeats > 0 {
					t.Errorf("got %+v, want about one listing for each pass", got)
				}
			})
		})
	}
}

// asQueue lists only the keys that have not succeeded yet. The first keys arrive at once, and then one in 7 s.
func asQueue(first int) func(f *fleet, l *sweep.Loop) {
	return func(f *fleet, l *sweep.Loop) {
		l.Keys = func(context.Context) ([]string, error) {
			arrived := first + int(time.Since(time.Now().Truncate(day))/(7*time.Second))
			keys := slices.Clone(f.keys[:min(arrived, len(f.keys))])
			return slices.DeleteFunc(keys, func(key string) bool { return f.hasSucceeded(key, time.Time{}) }), nil
		}
	}
}

// The few bad rows that remain in a queue are reported. The cluster stays healthy, nothing moves, and a good
// release rolls out.
func TestLoop_QueueKeepsBadRows(t *testing.T) {
	for title, kind := range map[string]func(selector) fault{"Errors": failing, "Timeouts": hanging} {
		s := setting{Loop: sweep.Loop{Every: 5 * time.Second}, shards: 12, customers: 80, declare: asQueue(60), fault: kind(workFor(isEveryTenth))}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(40 * time.Second)
				for range 8 {
					time.Sleep(20 * time.Second)
					f.wantHealth(node.VerdictHealthy, "keeps failing for key")
				}
				if got := f.tally(isEveryTenth); got.holds != f.shards || got.never > 0 {
					t.Errorf("got %+v, want all good keys served without a move", got)
				}
				if took := f.restart(2, f.fault, time.Minute); took > 30*time.Second {
					t.Errorf("a good release was ready after %v", took)
				}
				time.Sleep(40 * time.Second)
				f.wantHealth(node.VerdictHealthy, "keeps failing for key")
			})
		})
	}
}

// A reminders list has other keys in each round, as a query for the rows that fall due does.
type reminders struct {
	perRound int
	listed   map[string]bool // guarded by the fleet
}

func (r *reminders) declare(f *fleet, l *sweep.Loop) {
	l.Keys = nil
	l.Page = func(_ context.Context, p sweep.Part, after string) (page []string, _ error) {
		for k := range r.perRound {
			if key := p.Round().Format("150405") + customer(k); key > after && p.Contains(key) {
				page = append(page, key)
				f.locked(func() { r.listed[key] = true })
			}
		}
		return page, nil
	}
}

// unserved returns the listed keys that have not succeeded.
func (r *reminders) unserved(f *fleet) (keys []string) {
	f.locked(func() {
		keys = slices.DeleteFunc(slices.Sorted(maps.Keys(r.listed)), func(key string) bool { return len(f.served[key]) > 0 })
	})
	return keys
}

// A round whose keys are all bad does not stop later rounds, although no test can succeed in it.
func TestLoop_WholeRoundIsBad(t *testing.T) {
	list := &reminders{perRound: 24, listed: map[string]bool{}}
	isBad := func(key string) bool { return key[:6] == "000100" }
	s := setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 1, shards: 1, declare: list.declare, fault: failing(workFor(isBad))}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		sleepUntil(5*time.Minute + 30*time.Second)
		if got := f.summary(); got.Finished != time.Now().Truncate(time.Minute).UTC() {
			t.Errorf("got %+v, want the latest round finished", got)
		}
		if got := slices.DeleteFunc(list.unserved(f), isBad); len(got) > 0 {
			t.Errorf("the good keys %q were not served", got)
		}
	})
}

// A Page that scans an unordered collection, and returns the part's next keys in a fixed order.
func TestLoop_PageScansUnordered(t *testing.T) {
	for _, title := range []string{"NewestFirst", "OneKeyEach", "Map"} {
		s := setting{Loop: sweep.Loop{Every: 5 * time.Second}, nodes: 1, shards: 4, customers: 9}
		s.declare = func(f *fleet, l *sweep.Loop) {
			set := map[string]bool{}
			for _, key := range f.keys {
				set[key] = true
			}
			l.Keys = nil
			l.Page = func(_ context.Context, p sweep.Part, after string) (page []string, _ error) {
				source := slices.Clone(f.keys)
				slices.Reverse(source)
				if title == "Map" {
					source = nil
					for key := range set {
						source = append(source, key)
					}
				}
				for _, key := range source {
					if p.Contains(key) && key > after {
						page = append(page, key)
					}
				}
				slices.Sort(page)
				if title == "OneKeyEach" {
					return page[:min(len(page), 1)], nil
				}
				return page, nil
			}
		}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(50 * time.Second)
				h, _ := f.Node(0).Health(t.Context())
				if got := f.tally(nil); got.least < 10 || got.repeats > 0 {
					t.Errorf("got %+v, %q, %q, want 10 rounds without repeats", got, h.Problems, h.Warnings)
				}
			})
		})
	}
}
