package timing

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const ms, sec = time.Millisecond, time.Second

func withDefaults(c Conditions) Timings {
	return For(Timeouts{sec, 800 * ms, 5 * sec, 10 * sec, 5 * sec, 0}, Timeouts{18750 * ms, 15 * sec, 60 * sec, 60 * sec, 15 * sec, 14 * sec}, c)
}

// Timeouts follow the delay of a quorum up to their ceilings. Slow workers lengthen no lease, and a
// node that is slow alone lengthens nothing.
func TestFor_Timeouts(t *testing.T) {
	calm, slow := Timeouts{sec, 800 * ms, 5 * sec, 10 * sec, 5 * sec, 0}, Delay{900 * ms, Network}
	for c, want := range map[Conditions]Timeouts{
		{}:                                 calm,
		{Own: slow}:                        calm,
		{Quorum: slow}:                     {3 * sec, 2400 * ms, 15 * sec, 12 * sec, 5 * sec, 3600 * ms},
		{Workers: slow}:                    {sec, 800 * ms, 15 * sec, 12 * sec, 5 * sec, 3600 * ms},
		{Quorum: Delay{time.Minute, Busy}}: {18750 * ms, 15 * sec, 60 * sec, 60 * sec, 15 * sec, 14 * sec},
	} {
		if got := withDefaults(c).Timeouts; got != want {
			t.Errorf("%+v: got %+v, want %+v", c, got, want)
		}
	}
}

// A calm cluster has the timings that docs/scaling.md gives for its size.
func TestFor_Traffic(t *testing.T) {
	for crowd, want := range map[int]Traffic{
		1: {false, sec, 0, 1500 * ms, 200 * ms, 0, math.MaxInt, 500 * ms, 0, 1},
		2: {true, 2 * sec, 0.025, 1750 * ms, 400 * ms, sec, 8, sec, 100 * ms, 2},
		4: {true, 4 * sec, 0.075, 2250 * ms, 800 * ms, 1250 * ms, 8, 2 * sec, 300 * ms, 4},
	} {
		if diff := cmp.Diff(want, withDefaults(Conditions{Crowd: crowd}).Traffic); diff != "" {
			t.Errorf("crowd %d (-want +got):\n%s", crowd, diff)
		}
	}
}

// Codes travel between releases, so they never change. Every byte decodes to a bounded delay.
func TestDelay_Code(t *testing.T) {
	for d, want := range map[Delay]uint8{{100 * ms, Disk}: 0, {101 * ms, Busy}: 9, {700 * ms, Network}: 36, {time.Hour, Pauses}: 138} {
		if got := d.Code(); got != want {
			t.Errorf("%+v: got %d, want %d", d, got, want)
		}
	}
	for code := range 256 {
		if d := Decode(uint8(code)); d.Length < 0 || d.Length > 2*time.Minute || Decode(d.Code()) != d {
			t.Errorf("code %d: got %+v, which encodes as %d", code, d, d.Code())
		}
	}
}

// A busy process is not reported as a slow network, and a slow disk adds to a slow network.
func TestMeasured_Delay(t *testing.T) {
	for m, want := range map[Measured]Delay{
		{}:                                   {},
		{Queue: sec, Network: 1500 * ms}:     {1800 * ms, Busy},
		{Queue: 150 * ms, Network: 700 * ms}: {900 * ms, Network},
		{Disk: 280 * ms, Network: 280 * ms}:  {600 * ms, Disk},
	} {
		if got := m.Delay(); got != want {
			t.Errorf("%+v: got %+v, want %+v", m, got, want)
		}
	}
}

// A series returns the second longest of the recent waits, although it keeps only a few of them.
func TestSeries_Recurring(t *testing.T) {
	const step = 10 * sec
	rng, now := rand.New(rand.NewPCG(1, 2)), time.Now()
	var s Series
	recent := []time.Duration{0}
	for range 1000 {
		took := time.Duration(200+rng.IntN(2000)) * ms
		now, recent = now.Add(step), append(recent[max(len(recent)-int(Memory/step), 0):], took)
		s.Add(now, took, took)
		s.Add(now.Add(-ms), took, took) // the same incident
		if got, want := s.Recurring(now), slices.Sorted(slices.Values(recent))[len(recent)-2]; got != want {
			t.Fatalf("%v: got %v, want %v", recent, got, want)
		}
	}
}

// A delay that wavers between two steps does not move the timeouts back and forth.
func TestDamper_Follow(t *testing.T) {
	var d Damper
	now := time.Now()
	for _, x := range []struct{ after, measured, want time.Duration }{
		{0, 900 * ms, 900 * ms}, {time.Hour, 600 * ms, 900 * ms}, {59 * sec, 0, 900 * ms}, {sec, 0, 0}, {ms, 600 * ms, 600 * ms},
	} {
		now = now.Add(x.after)
		if got := d.Follow(now, Delay{Length: x.measured}).Length; got != x.want {
			t.Errorf("%+v: got %v", x, got)
		}
	}
}

// One burst, as at the start of a process, is soon forgotten. A second one is remembered.
func TestSeries_Burst(t *testing.T) {
	var s Series
	now := time.Now()
	for _, want := range []time.Duration{0, sec} {
		for range 3 {
			now = now.Add(sec)
			s.Add(now, sec, sec)
		}
		during := s.Recurring(now)
		now = now.Add(time.Minute)
		if during != sec || s.Recurring(now) != want {
			t.Errorf("got %v during a burst and %v after it, want 1s and %v", during, s.Recurring(now), want)
		}
	}
}
