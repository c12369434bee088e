//go:build integration

package cron_test

import (
	"testing"
	"time"
)

// One wrong clock neither starts tomorrow's run nor holds up tonight's, whether or not its node
// owns the shard or is the first to call Run.
func TestRun_OneWrongClock(t *testing.T) {
	for title, c := range map[string]struct {
		offset int // of the wrong node from the shard's owner
		skew   time.Duration
		watch  time.Duration // for a second run
	}{
		"OwnerAhead":  {0, day, 65 * time.Second}, // longer than a sole caller waits
		"OtherAhead":  {1, day, 3 * time.Second},
		"OwnerBehind": {0, -day, 0},
		"OtherBehind": {1, -day, 0},
	} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, nightly, func(t *testing.T, f *fleet) {
				wrong := (f.AwaitOwner(1) + c.offset) % 3
				f.poll = time.Second
				f.skew[wrong].Store(int64(c.skew))
				for i := range 3 {
					f.start((wrong + i) % 3)
					time.Sleep(3 * time.Second)
				}
				f.wantBegun(0)
				f.jumpTo(night(0))
				if done := f.awaitCompleted(1); !done[0].Due.Equal(night(0)) {
					t.Errorf("first run: got %v, want %v", done[0].Due, night(0))
				}
				time.Sleep(c.watch)
				f.wantBegun(1)
			})
		})
	}
}

// A sole caller whose clock is ahead is held back by the owner of another shard.
func TestRun_SoleCallerAhead(t *testing.T) {
	withShards(t, 3, nightly, func(t *testing.T, f *fleet) {
		owner := f.AwaitOwner(f.Node(0).Shard(name).ID())
		f.poll, f.options.Start = time.Second, night(-1)
		f.skew[owner].Store(int64(day))
		f.start(owner)
		time.Sleep(70 * time.Second)
		f.wantBegun(0)
		f.jumpTo(night(0))
		f.awaitCompleted(1)
		time.Sleep(3 * time.Second)
		f.wantBegun(1)
	})
}

// A sole caller that owns every shard waits a minute for a second clock, and then trusts its own.
func TestRun_SoleCallerOwnsEverything(t *testing.T) {
	withFleet(t, nightly, func(_ *testing.T, f *fleet) {
		f.options.Start = night(-2)
		f.start(f.AwaitOwner(1))
		time.Sleep(55 * time.Second)
		f.wantBegun(0)
		f.awaitCompleted(1)
	})
}

// If most clocks are ahead, a run starts early, but it is not repeated after they are corrected.
func TestRun_MostClocksAhead(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.poll = time.Second
		f.startAll()
		f.skew[0].Store(int64(day))
		f.skew[1].Store(int64(day))
		f.awaitCompleted(1)
		f.skew[0].Store(0)
		f.skew[1].Store(0)
		f.jumpTo(night(0))
		time.Sleep(3 * time.Second)
		f.wantBegun(1)
		f.jumpTo(night(1))
		if done := f.awaitCompleted(2); !done[1].Due.Equal(night(1)) {
			t.Errorf("second run: got %v, want %v", done[1].Due, night(1))
		}
	})
}
