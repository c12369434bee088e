package admin

import "time"

// A loopView is the page of one loop.
type loopView struct{ LoopDetail }

func (c *call) loopView() (loopView, error) {
	detail, err := c.loop()
	return loopView{detail}, err
}

// IsDue reports whether a scheduled round has become due, and is not complete.
func (v loopView) IsDue() bool { return v.Scheduled && !v.Next.IsZero() && v.Next.Before(time.Now()) }

// MaySkip reports whether the page offers to skip rounds. It does not while a round runs as planned.
func (v loopView) MaySkip() bool {
	isStopped := v.Paused || v.Held || v.Unattended
	isBehind := v.Late > 0 || v.Error != ""
	// Further rounds may have become due since an earlier skip.
	mayOweRounds := v.IsDue() || !v.Skipped.IsZero()
	return mayOweRounds && (isStopped || isBehind)
}

// SkipAllThrough returns the start of the current minute, unless the oldest open round is later. A link with the
// exact time would lose the keyboard's focus at each refresh.
func (v loopView) SkipAllThrough() time.Time {
	minute := time.Now().UTC().Truncate(time.Minute)
	if v.Next.After(minute) {
		return v.Next
	}
	return minute
}
