package cron

import "time"

// WithClock returns options that read the wall clock from now, at least once per poll.
func WithClock(o Options, now func() time.Time, poll time.Duration) *Options {
	o.now, o.poll = now, poll
	return &o
}
