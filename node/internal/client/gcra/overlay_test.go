package gcra

import (
	"math/rand/v2"
	"testing"
	"time"
)

// With any mix of rates, no caller waits longer than for an empty bucket of its own, and all callers
// together get at most the largest burst plus the highest rate.
func TestTable_MixedRates(t *testing.T) {
	const maxAhead = 100 * time.Millisecond
	random := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		rates := make([]Rate, 2+random.IntN(maxOverlays))
		var count, burst, got int64
		for i := range rates {
			rates[i] = Rate{1 + random.Int64N(1<<random.IntN(14)), time.Minute, 1 + random.Int64N(1<<random.IntN(12))}
			count, burst = max(count, rates[i].Count), max(burst, rates[i].Burst)
		}
		var table Table
		table.Put(ID{}, Bucket{}, 0)
		for now := time.Duration(0); now <= time.Minute-maxAhead; now += 20 * time.Millisecond {
			r := rates[random.IntN(len(rates))]
			n := 1 + random.Int64N(min(r.Burst, 20))
			b, ok := table.Take(ID{}, r, n, now, time.Duration(random.IntN(2))*maxAhead, maxAhead)
			if ok {
				got += n
			} else if delay, most := b.Delay(r.Burst, n, now), r.Empty(now).Delay(r.Burst, n, now)+maxAhead+1; delay > most || !b.Valid(now) {
				t.Fatalf("%v of %v: got %+v with a delay of %v, want at most %v", r, rates, b, delay, most)
			}
		}
		if got > burst+count {
			t.Errorf("%v: got %d in a minute, want at most %d", rates, got, burst+count)
		}
	}
}

// With any mix of rates, a decision agrees with its delay. Refused tokens are due later than the caller can
// reserve them, or Wait would ask again without sleeping. Granted tokens are due within that time.
func TestTable_DelayAgreesWithDecision(t *testing.T) {
	const maxAhead = 100 * time.Millisecond
	random := rand.New(rand.NewPCG(7, 8))
	for range 200 {
		rates := make([]Rate, 2+random.IntN(maxOverlays))
		for i := range rates {
			rates[i] = Rate{1 + random.Int64N(1<<random.IntN(14)), time.Minute, 1 + random.Int64N(1<<random.IntN(6))}
		}
		var table Table
		table.Put(ID{}, Bucket{}, 0)
		for now := time.Duration(0); now <= 20*time.Second; now += 20 * time.Millisecond {
			r := rates[random.IntN(len(rates))]
			n := 1 + random.Int64N(r.Burst)
			ahead := time.Duration(random.IntN(3)) * maxAhead / 2
			b, ok := table.Take(ID{}, r, n, now, ahead, maxAhead)
			delay := b.Delay(r.Burst, n, now)
			if ok {
				delay = b.Delay(r.Burst, 0, now)
			}
			if ok != (delay <= ahead) {
				t.Fatalf("%v of %v, %v ahead: got allowed = %v with a delay of %v", r, rates, ahead, ok, delay)
			}
		}
	}
}
