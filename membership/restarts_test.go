package membership

import (
	"testing"
	"testing/synctest"
	"time"
)

// A member that crashes repeatedly is shaky for a period after each start, and the period doubles
// each time. A clean leave is not a crash, and a long-lived process cancels out earlier crashes.
func TestTable_Shaky(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tab, r := tableWith(t, 2), record(2, addrOf(2))
		restart := func() {
			r = r.restarted(addrOf(2))
			receiveAlive(t, tab, versionedRecord{Record: r, revision: 1})
		}
		shaky := func() (d time.Duration) {
			for m, _ := tab.member(r.ID); m.Shaky; m, _ = tab.member(r.ID) {
				time.Sleep(time.Minute)
				d += time.Minute
			}
			return d
		}
		for i, c := range []struct {
			lived time.Duration
			left  bool
			want  time.Duration
		}{
			{time.Minute, false, 0}, {time.Minute, false, 0}, {time.Minute, true, 0}, {time.Minute, false, time.Minute}, {time.Minute, false, 2 * time.Minute},
			{time.Minute, true, 2 * time.Minute}, {time.Hour, false, 0}, {time.Minute, false, 0},
		} {
			time.Sleep(c.lived)
			if c.left {
				r.Leaves = true
				receiveAlive(t, tab, versionedRecord{Record: r, revision: 2})
				r.Leaves = false
			}
			restart()
			if shaky() != c.want {
				t.Errorf("start %d: want it shaky for %v", i+1, c.want)
			}
		}
		for range 100 {
			restart()
		}
		if got, want := shaky(), 32*time.Minute; got != want {
			t.Errorf("after many crashes: shaky for %v, want %v", got, want)
		}
	})
}

// A member that keeps leaving soon after its start is shaky like one that crashes. Restarts that
// are a minute apart never count, and one such life ends the doubt.
func TestTable_ShakyAfterCleanRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tab, r := tableWith(t, 2), record(2, addrOf(2))
		const brief, normal = 5 * time.Second, time.Minute
		for i, c := range []struct {
			lived time.Duration
			want  bool
		}{
			{normal, false}, {normal, false}, {normal, false}, {normal, false},
			{brief, false}, {brief, false}, {brief, true}, {brief, true}, {normal, false},
		} {
			time.Sleep(c.lived)
			r.Leaves = true
			receiveAlive(t, tab, versionedRecord{Record: r, revision: 2})
			r.Leaves = false
			r = r.restarted(addrOf(2))
			receiveAlive(t, tab, versionedRecord{Record: r, revision: 1})
			if m, _ := tab.member(r.ID); m.Shaky != c.want {
				t.Errorf("restart %d after %v: got shaky %v, want %v", i+1, c.lived, m.Shaky, c.want)
			}
		}
	})
}
