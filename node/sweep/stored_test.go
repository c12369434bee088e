//go:build integration

package sweep_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
	"github.com/oarlock/oarlock/node/sweep"
)

// position returns the position of a fleet with one shard.
func (f *fleet) position() *looppb.Position {
	f.t.Helper()
	records := slices.DeleteFunc(f.records(), func(r node.Record) bool { return r.Key == loops.ControlKey(f.Name) })
	p := &looppb.Position{}
	if len(records) != 1 || p.UnmarshalVT(records[0].Value) != nil {
		f.t.Fatalf("got %d records, want one position", len(records))
	}
	return p
}

func (f *fleet) lengthenKeys(by int) {
	for i := range f.keys {
		f.keys[i] += strings.Repeat("x", by)
	}
}

// The position is stored however many long keys are running, so a crash repeats only recent calls.
func TestLoop_ManyRunningKeys(t *testing.T) {
	l := sweep.Loop{Every: day, Concurrency: 4000, Timeout: 30 * time.Second}
	withFleet(t, setting{Loop: l, nodes: 1, shards: 1, customers: 16_000, work: 15 * time.Second, manual: true}, func(t *testing.T, f *fleet) {
		f.lengthenKeys(150)
		f.startAll()
		time.Sleep(44 * time.Second)
		var ended []string // Calls that end while the node is being killed may repeat.
		f.locked(func() { ended = slices.Collect(maps.Keys(f.served)) })
		f.kill(0)
		f.Restart(0)
		f.start(0)
		f.awaitServed(time.Minute, nil)
		slices.Sort(ended)
		endedLater := func(key string) bool {
			_, found := slices.BinarySearch(ended, key)
			return !found
		}
		if got := f.tally(endedLater); got.repeats > 0 || len(ended) != 8000 {
			t.Errorf("got %+v for %d calls, want no repeat of the 8,000 calls that had ended 14 s before the crash", got, len(ended))
		}
	})
}

// Keys that are longer than a record are served through a handover.
func TestLoop_HugeKeys(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: day, Concurrency: 1}, nodes: 1, shards: 1, customers: 6, work: 500 * time.Millisecond, manual: true}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		f.lengthenKeys(600_000)
		f.setFault(failing(workFor(func(key string) bool { return key == f.keys[0] })))
		f.startAll()
		time.Sleep(1200 * time.Millisecond)
		f.redeclare(func() {
			if got := f.position(); got.Round == 0 || got.Listed == got.Round {
				t.Errorf("got the rounds %d and %d, want an unfinished listing", got.Round, got.Listed)
			}
			f.setFault(nil)
		})
		f.awaitServed(10*time.Second, nil)
	})
}

// More failing keys than a position could name are retried, also by the next holder.
func TestLoop_SurplusKeys(t *testing.T) {
	isBad := func(key string) bool { return key[5]%2 == 1 }
	for title, test := range map[string]struct {
		padding int
		moves   bool
	}{
		"Stays":    {0, false},
		"Moves":    {0, true},
		"LongKeys": {5000, true},
	} {
		s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 1, customers: 3000, paged: true, guard: true, fault: failing(workFor(isBad)), manual: true}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				f.lengthenKeys(test.padding)
				f.startAll()
				time.Sleep(80 * time.Second)
				if got := f.tally(isBad); got.never > 0 {
					t.Errorf("got %+v, want all good keys served", got)
				}
				if got := f.summary(); got.Failing != 1500 || got.Finished != got.Round {
					t.Errorf("got %+v, want a finished round with 1,500 failing keys", got)
				}
				if test.moves {
					f.redeclare(func() {})
				}
				f.setFault(nil)
				f.awaitServed(6*time.Minute, nil)
				time.Sleep(5 * time.Second)
				if got := f.summary(); got.Failing != 0 || got.Late != 0 {
					t.Errorf("got %+v, want a punctual loop without failing keys", got)
				}
				f.wantHealth(node.VerdictHealthy, "")
			})
		})
	}
}

// Releases 0.10.0 and 0.11.0 have stored positions with outdated checkpoints or skipped keys. No key is lost.
func TestLoop_PositionOfPreviousRelease(t *testing.T) {
	for title, change := range map[string]func(p *looppb.Position){
		"OwnCursor": func(p *looppb.Position) {
			p.Checkpoint = nil
			p.After = []byte(customer(90)) // in an unknown order
		},
		"LaterRound": func(p *looppb.Position) { p.Checkpoint.Round -= int64(day) },
		"SkipsInListing": func(p *looppb.Position) {
			p.After = []byte(customer(90))
			p.Skipped = 1
		},
		"SkipsAndFinishes": func(p *looppb.Position) {
			p.Listed = p.Round
			p.Finished = p.Round
			p.Skipped = 1
		},
	} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, setting{Loop: sweep.Loop{Every: day, Concurrency: 1}, nodes: 1, shards: 1, customers: 100}, func(t *testing.T, f *fleet) {
				time.Sleep(500 * time.Millisecond)
				f.redeclare(func() {
					p := f.position()
					if !slices.Contains(f.keys, string(p.Checkpoint.Cursor)) || len(p.After) > 0 {
						t.Errorf("got %v, want a cursor that only this release follows", p)
					}
					p.Checkpoint.Ledger = nil
					change(p)
					value, _ := p.MarshalVT()
					harness.MustPut(t, f.Node(0).ShardAt(1), f.records()[0].Key, string(value))
					f.forgetCalls()
				})
				f.awaitServed(5*time.Second, nil)
			})
		})
	}
}
