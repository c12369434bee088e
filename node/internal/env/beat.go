package env

import "time"

// A Beat is a ticker that ticks at multiples of its period, as measured by Clock.Ticks. The
// periodic work of all of a node's shards therefore happens at the same moments, and an idle
// process wakes only once for all of it.
type Beat struct {
	*time.Ticker
	period time.Duration
	steady bool
}

// NewBeat returns a Beat. The caller must stop it.
func NewBeat(c Clock, period time.Duration) *Beat {
	return &Beat{Ticker: time.NewTicker(UntilBeat(c, period)), period: period}
}

// UntilBeat returns the time until the next tick of any Beat with the given period.
func UntilBeat(c Clock, period time.Duration) time.Duration { return period - c.Ticks()%period }

// Ticked must be called after each tick, because the first interval is shorter than the period.
func (b *Beat) Ticked() {
	if !b.steady {
		b.steady = true
		b.Reset(b.period)
	}
}
