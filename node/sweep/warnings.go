package sweep

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// warnings are what Health says about a worker or a run, with one finding for each code. Health lists equal texts once.
// The type is safe for concurrent use.
type warnings struct {
	board *finding.Board
	log   hclog.Logger
	loop  string
	owner string

	codes sync.Map // the set of those that have had a finding
}

// setIf sets or ends a warning. The advice may be empty.
func (w *warnings) setIf(applies bool, code finding.Code, advice, format string, args ...any) {
	if applies {
		w.set(finding.New(code, format, args...).Advise(advice))
	} else {
		w.end(code)
	}
}

func (w *warnings) set(f finding.Finding) {
	f.Kind = string(base.WorkLoop)
	f.Name = w.loop
	w.codes.Store(f.Code, nil)
	if w.board.Set(w.owner, f) {
		w.log.Warn("a loop needs attention", "warning", f.String())
	}
}

// setAfter sets a warning unless stop is called first. stop also ends the warning.
func (w *warnings) setAfter(ctx context.Context, d time.Duration, code finding.Code, format string, args ...any) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var waiting sync.WaitGroup
	waiting.Go(func() { w.setIf(syncx.Sleep(ctx, d), code, "", format, args...) }) // Stops with ctx.
	return func() {
		cancel()
		waiting.Wait()
		w.end(code)
	}
}

func (w *warnings) end(code finding.Code) { w.board.Clear(w.owner, code) }

func (w *warnings) endAll() {
	for code := range w.codes.Range {
		w.end(code.(finding.Code))
	}
}

// isPaused exempts the loop from the warnings that raise codes.WorkAlert, because paused work need not run.
func (w *worker) isPaused() bool { return w.control.load().Paused }

// explainFailures words the keys and the listings that keep failing.
func explainFailures(failures *base.Failures) {
	failures.Explain(base.WorkLoop, func(s base.FailureSummary) string {
		return s.DescribeKeys(fmt.Sprintf("loop %q", s.Name), fmt.Sprintf("for key %.128q", s.FirstKey))
	})
	failures.Explain(base.WorkListing, func(s base.FailureSummary) string {
		return fmt.Sprintf("loop %q keeps failing to list its keys", s.Name)
	})
}
