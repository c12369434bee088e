package env

import (
	"context"
	"time"
)

// A Beat is a ticker that ticks at multiples of its period, as measured by Clock.Ticks. The
// periodic work of all of a node's shards therefore happens at the same moments, and an idle
// process wakes only once for all of it.
type Beat struct {
	*time.Ticker
	period time.Duration
	clock  Clock
	due    time.Duration // of the next tick
}

// NewBeat returns a Beat. The caller must stop it.
func NewBeat(c Clock, period time.Duration) *Beat {
	now := c.Ticks()
	wait := period - now%period
	return &Beat{Ticker: time.NewTicker(wait), period: period, clock: c, due: now + wait}
}

// UntilBeat returns the time until the next tick of any Beat with the given period.
func UntilBeat(c Clock, period time.Duration) time.Duration { return period - c.Ticks()%period }

// Wait waits for the next tick and calls Ticked. It returns false if ctx ends first.
func (b *Beat) Wait(ctx context.Context) bool {
	select {
	case <-b.C:
		b.Ticked()
		return true
	case <-ctx.Done():
		return false
	}
}

// Ticked must be called after each tick. It aims at the next multiple of the period, so that a late
// tick does not shift the later ones.
func (b *Beat) Ticked() {
	now := b.clock.Ticks()
	wait := b.period - now%b.period
	if now < b.due { // A simulated clock is slow or stands still.
		wait = b.period
	}
	b.due = now + wait
	b.Reset(wait)
}
