package fitness

import (
	"slices"
	"time"
)

// What makes a series of delays a symptom.
const (
	window    = 2 * time.Minute  // how long a delay counts
	minSpan   = 10 * time.Second // from the first delay to the last, so that one incident is not enough
	minSlow   = 12               // number of slow delays; at most one is recorded per second
	minStalls = 2                // number of stalls, which suffices too
	// maxWeight caps the part of one delay in a comparison. Otherwise one long outage of a healthy
	// peer would hide a lasting fault of this node.
	maxWeight = 3
)

// limits classifies delays. A slow delay hinders work, and a stall costs a lease.
type limits struct{ slow, stall time.Duration }

func limitsFor(electionTimeout time.Duration) limits {
	t := max(electionTimeout, time.Second)
	return limits{slow: t / 5, stall: t * 3 / 4}
}

// expiry returns the delay that an expired lease counts as.
func (l limits) expiry() time.Duration { return maxWeight * l.stall }

// asExpiries converts a sum of delays to a sum of expiries, if each delay of the given length costs
// a lease.
func (l limits) asExpiries(sum, length time.Duration) time.Duration {
	return time.Duration(float64(sum) / float64(length) * float64(l.expiry()))
}

// A delay is a period in which the node waited for something.
type delay struct {
	end  time.Time
	took time.Duration
}

// delays holds the delays of one kind within the window, oldest first.
type delays []delay

// add records a delay that ends at now.
func (d *delays) add(now time.Time, took time.Duration) {
	*d = slices.DeleteFunc(*d, func(x delay) bool { return now.Sub(x.end) > window })
	*d = append(*d, delay{now, took})
}

// after returns the delays that ended after t.
func (d delays) after(t time.Time) delays {
	for len(d) > 0 && !d[0].end.After(t) {
		d = d[1:]
	}
	return d
}

// total returns the sum of the delays, each of which counts for at most maxWeight stalls.
func (d delays) total(l limits) time.Duration { return d.sum(l, maxWeight*l.stall) }

// waited returns the sum of the delays, each of which counts for at most the window.
func (d delays) waited(l limits) time.Duration { return d.sum(l, window) }

// sum leaves ordinary latency out, which would add up to more than a few stalls.
func (d delays) sum(l limits, longest time.Duration) (sum time.Duration) {
	for _, x := range d {
		if x.took >= l.slow/margin {
			sum += min(x.took, longest)
		}
	}
	return sum
}

// lastSymptom returns when the delays last amounted to a lasting fault, or the zero time.
func (d delays) lastSymptom(l limits) time.Time {
	return later(d.lastOf(minSlow, l.slow), d.lastOf(minStalls, l.stall))
}

// lastOf returns the end of the last delay of at least the given length, if there are count such
// delays and they are spread over time.
func (d delays) lastOf(count int, length time.Duration) time.Time {
	var first, last delay
	for _, x := range d {
		if x.took < length {
			continue
		}
		count, last = count-1, x
		if first.end.IsZero() {
			first = x
		}
	}
	if count > 0 || last.end.Add(-last.took).Sub(first.end) < minSpan {
		return time.Time{}
	}
	return last.end
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
