package sweep

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// warnings are what Health says about a worker or a run, with one text for each topic. Health lists equal texts once. The
// type is safe for concurrent use.
type warnings struct {
	failures *base.Failures
	log      hclog.Logger
	owner    string

	topics sync.Map // the set of those that have had a text
}

// setIf sets or ends a warning.
func (w *warnings) setIf(applies bool, topic, format string, args ...any) {
	if !applies {
		w.end(topic)
		return
	}
	w.topics.Store(topic, nil)
	if text := fmt.Sprintf(format, args...); w.failures.SetWarning(w.work(topic), text) {
		w.log.Warn("a loop needs attention", "warning", text)
	}
}

// setAfter sets a warning unless stop is called first. stop also ends the warning.
func (w *warnings) setAfter(ctx context.Context, d time.Duration, topic, format string, args ...any) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var waiting sync.WaitGroup
	waiting.Go(func() { w.setIf(syncx.Sleep(ctx, d), topic, format, args...) }) // Stops with ctx.
	return func() {
		cancel()
		waiting.Wait()
		w.end(topic)
	}
}

func (w *warnings) end(topic string) { w.failures.SetWarning(w.work(topic), "") }

func (w *warnings) endAll() {
	for topic := range w.topics.Range {
		w.end(topic.(string))
	}
}

func (w *warnings) work(topic string) base.Work {
	return base.Work{Kind: base.WorkLoop, Name: topic, Key: w.owner}
}
