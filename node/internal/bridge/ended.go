package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
)

const (
	// CanceledTimeoutGrace delays the warning about a context with a deadline that was canceled. That is
	// probably a timeout with a deferred cancel, but a program may also be about to stop its node.
	CanceledTimeoutGrace = 2 * time.Second
	// EndedWarningTime is how long Health names something that has ended with its context.
	EndedWarningTime = 5 * time.Minute
)

// WorkBegins withdraws the warning of WorkEnded, because the program has called the same work again.
func WorkBegins(ctx context.Context, n Node, w base.Work) {
	if !base.IsBackground(ctx) { // As in WorkEnded, the library's own calls do not count.
		Of(n).Runtime.Findings.Clear(ownerOf(w), finding.WorkEnded)
	}
}

func ownerOf(w base.Work) string { return string(w.Kind) + "/" + w.Name }

// WorkEnded takes the result of a call that runs until ctx ends, such as Own, and returns the result for
// the user. If ctx has ended the call, the result also matches ctx.Err. If the hand-over has ended the
// call, WorkEnded may wait; see AwaitStopDelay.
//
// If ctx also has a deadline, WorkEnded warns that the work has stopped. Such a context usually belongs to
// a start-up hook, and the go statement in that hook drops the result. But the deadline may also be intended, so
// the warning has no alert. The title names the work for people.
func WorkEnded(ctx context.Context, n Node, w base.Work, title string, err error) error {
	AwaitStopDelay(ctx, n, err)
	// If the library has made the call, the public call around it reports the end.
	if ctx.Err() == nil || !errors.Is(err, context.Cause(ctx)) || base.IsBackground(ctx) {
		return err
	}
	rt := Of(n).Runtime
	running := func() bool { return !rt.Stopping() && !Stopping(n) }
	log := func() {
		if running() {
			rt.Log.Warn("work has stopped, because its context has ended: give it a context without a deadline", "work", title, "err", err)
		}
	}
	switch _, hasDeadline := ctx.Deadline(); {
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && running():
		log()
		f := w.Finding(finding.WorkEnded, title+" has stopped at the deadline of its context")
		rt.Findings.SetFor(EndedWarningTime, ownerOf(w), f.Advise("give it a context without a deadline"))
	case hasDeadline:
		time.AfterFunc(CanceledTimeoutGrace, log)
	}
	if errors.Is(err, ctx.Err()) { // Programs compare the result with context.Canceled.
		return err
	}
	return base.Mark(err, ctx.Err())
}
