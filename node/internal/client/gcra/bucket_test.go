package gcra

import (
	"math/big"
	"math/rand/v2"
	"testing"
	"time"
)

// A bucket decides like a token bucket in rational numbers, and its delays are exact.
func TestBucket_MatchesModel(t *testing.T) {
	for _, r := range []Rate{
		{100, time.Second, 20}, {3, time.Second, 1}, {7, 24 * time.Hour, 50},
		{3e9, time.Second, 1e6}, {MaxTokens, time.Hour, MaxTokens}, {MaxTokens, 1, 1},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		var b Bucket
		var now time.Duration
		level, burst := big.NewRat(r.Burst, 1), big.NewRat(r.Burst, 1)
		for range 2000 {
			step, n := random.Int64N(int64(r.Empty(0).FullAt())/2+2), random.Int64N(r.Burst+1)
			now += time.Duration(step)
			if level.Add(level, new(big.Rat).Mul(big.NewRat(step, 1), big.NewRat(r.Count, int64(r.Per)))).Cmp(burst) > 0 {
				level.Set(burst)
			}
			want := level.Cmp(big.NewRat(n, 1)) >= 0
			if want {
				level.Sub(level, big.NewRat(n, 1))
			}
			var got bool
			b, got = b.Take(r, n, now, 0)
			if left := new(big.Int).Quo(level.Num(), level.Denom()).Int64(); got != want || b.Remaining(r.Burst, now) != left {
				t.Fatalf("%v, %d tokens at %v: got %v with %d left, want %v with %d", r, n, now, got, b.Remaining(r.Burst, now), want, left)
			}
			due := now + b.Delay(r.Burst, n, now)
			if !got {
				_, early := b.Take(r, n, due-1, 0)
				if _, onTime := b.Take(r, n, due, 0); early || !onTime {
					t.Fatalf("%v, %d tokens at %v: allowed before the delay: %v, after it: %v", r, n, now, early, onTime)
				}
			}
		}
	}
}

// Callers with different rates get at most the larger burst plus the higher rate, and at least the
// lower rate.
func TestBucket_MixedRates(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 50 {
		rates := [2]Rate{{1 + random.Int64N(50), time.Second, 2 + random.Int64N(99)}, {60 + random.Int64N(3000), time.Minute, 2 + random.Int64N(99)}}
		var b Bucket
		var got int64
		for now := time.Duration(0); now <= time.Minute; now += 5 * time.Millisecond {
			var ok bool
			b, ok = b.Take(rates[random.IntN(2)], 1, now, 0)
			if ok {
				got++
			}
		}
		low, high := min(60*rates[0].Count, rates[1].Count), max(60*rates[0].Count, rates[1].Count)+max(rates[0].Burst, rates[1].Burst)
		if got < low || got > high {
			t.Errorf("%v: got %d in a minute, want %d to %d", rates, got, low, high)
		}
	}
}

// A changed rate grants no new burst, and an empty bucket refills at the higher of both rates.
func TestBucket_ChangedRate(t *testing.T) {
	slow, fast := Rate{1, time.Hour, 10}, Rate{10, time.Second, 10}
	for _, rates := range [][2]Rate{{slow, fast}, {fast, slow}} {
		b, ok := rates[0].Empty(0).Take(rates[1], 1, 0, 0)
		if got := b.Delay(10, 1, 0); ok || got != 100*time.Millisecond {
			t.Errorf("%v: got %v and a delay of %v, want false and 100ms", rates, ok, got)
		}
	}
}

// A bucket that needs longer to refill than a Duration can express still counts exactly.
func TestBucket_NeverFull(t *testing.T) {
	r := Rate{1, time.Hour, MaxTokens}
	b, ok := r.Empty(0).Take(r, MaxTokens, 3*time.Hour, 0)
	if got := b.Remaining(r.Burst, 3*time.Hour); ok || got != 3 || b.FullAt() < saturated {
		t.Errorf("got %v with %d left, full at %v; want false with 3 left", ok, got, b.FullAt())
	}
}
