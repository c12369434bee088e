package gcra

import (
	"errors"
	"fmt"
	"math/bits"
	"time"
)

const (
	// MaxTokens limits the count and the burst of a rate.
	MaxTokens = 1 << 40
	// MaxPeriod limits the period of a rate.
	MaxPeriod = 3650 * 24 * time.Hour
	// saturated replaces larger results. As a duration it is 73 years, and the sum of three such
	// values still fits into an int64.
	saturated = 1 << 61
)

// A Rate adds Count tokens in each period Per to a bucket that holds Burst tokens.
type Rate struct {
	Count int64
	Per   time.Duration
	Burst int64
}

// Validate reports all problems of r. The rest of the package requires valid rates.
func (r Rate) Validate() error {
	var errs []error
	if r.Count < 1 || r.Count > MaxTokens {
		errs = append(errs, fmt.Errorf("field Count is %d: give 1 to 2^40", r.Count))
	}
	if r.Per < 1 || r.Per > MaxPeriod {
		errs = append(errs, fmt.Errorf("field Per is %v: give a positive duration of up to ten years", r.Per))
	}
	if r.Burst < 1 || r.Burst > MaxTokens {
		errs = append(errs, fmt.Errorf("field Burst is %d: give 1 to 2^40", r.Burst))
	}
	return errors.Join(errs...)
}

// Empty returns a bucket that had no tokens at the given time.
func (r Rate) Empty(at time.Duration) Bucket {
	return Bucket{Used: r.Burst, Since: at, Count: r.Count, Per: r.Per}
}

// A Bucket lacked Used tokens at the time Since, and regains Count tokens in each period Per. The
// algorithm's theoretical arrival time is therefore Since + Used×Per/Count. The zero Bucket is full.
//
// A bucket records the missing tokens and not the remaining ones, so callers with different bursts
// can share it.
type Bucket struct {
	Used  int64
	Since time.Duration
	Count int64
	Per   time.Duration
}

// Valid reports whether the methods can compute with a bucket that another node sent at now.
func (b Bucket) Valid(now time.Duration) bool {
	return b.Used >= 0 && b.Used <= saturated && b.Since <= now && b.Since >= now-saturated &&
		Rate{b.Count, b.Per, 1}.Validate() == nil
}

// Take takes n tokens if they are available now, or will be within the time ahead. It returns the
// bucket's next state. The time must not be before b.Since.
//
// The decision and the result both use the higher of r and the bucket's rate, because the tokens that
// were taken at a high rate could block a key almost forever at a low rate. Only [Table.Take] lowers a rate.
func (b Bucket) Take(r Rate, n int64, now, ahead time.Duration) (next Bucket, ok bool) {
	if b.FullAt() <= now {
		return Bucket{Used: n, Since: now, Count: r.Count, Per: r.Per}, true
	}
	if count, _ := mulDiv(r.Count, int64(b.Per), int64(r.Per)); count >= b.Count {
		b = b.rebase(r, now)
	}
	if n > 0 && b.Delay(r.Burst, n, now) > ahead {
		return b, false
	}
	b.Used += n
	return b, true
}

// rebase returns a bucket that lacks the same tokens as b at now, and refills at r. It moves Since
// forward, which keeps Used small in a bucket that is never full.
func (b Bucket) rebase(r Rate, now time.Duration) Bucket {
	if b.Count == r.Count && b.Per == r.Per {
		periods := (now - b.Since) / b.Per
		b.Used -= int64(periods) * b.Count
		b.Since += periods * b.Per
		return b
	}
	regained, fraction := mulDiv(int64(now-b.Since), b.Count, int64(b.Per))
	progress, _ := mulDiv(fraction, int64(r.Per), int64(b.Per))
	return Bucket{Used: b.Used - regained, Since: now - time.Duration(progress/r.Count), Count: r.Count, Per: r.Per}
}

// Delay returns the time until a bucket of the given size has n tokens. For n = 0, that is the time
// until all reserved tokens are due.
func (b Bucket) Delay(burst, n int64, now time.Duration) time.Duration {
	return max(b.regainsAt(b.Used+n-burst)-now, 0)
}

// Remaining returns the whole tokens in a bucket of the given size.
func (b Bucket) Remaining(burst int64, now time.Duration) int64 {
	regained, _ := mulDiv(int64(now-b.Since), b.Count, int64(b.Per))
	return min(max(burst-b.Used+regained, 0), burst)
}

// FullAt returns the time from which the bucket is full.
func (b Bucket) FullAt() time.Duration { return b.regainsAt(b.Used) }

// regainsAt returns the time at which n tokens have been added since b.Since, rounded up.
func (b Bucket) regainsAt(n int64) time.Duration {
	if n <= 0 {
		return b.Since
	}
	d, rest := mulDiv(n, int64(b.Per), b.Count)
	return b.Since + time.Duration(d+min(rest, 1))
}

// mulDiv returns a×b/c, at most saturated, and the remainder. No argument may be negative.
func mulDiv(a, b, c int64) (quotient, remainder int64) {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return saturated, 0
	}
	q, r := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, saturated)), int64(r)
}
