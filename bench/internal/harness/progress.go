package harness

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	progressInterval = 3 * time.Second
	usualStep        = 2 * time.Second // the estimate for a step that has not run yet
)

// The steps of a turn before its measures.
const (
	bootstrapStep = "bootstrap"
	warmUpStep    = "warm-up"
)

// A step is a part of a turn. It takes about the same time in every round.
type step struct{ system, batch, name string }

func (t turn) step(name string) step { return step{t.system.Name, t.batch.name, name} }

// progress estimates the rest of a run from the time that each step last took.
type progress struct {
	mu      sync.Mutex   // guards all fields
	pending map[step]int // how often each step has yet to finish
	took    map[step]time.Duration
	current string
}

func newProgress(turns []turn) *progress {
	p := &progress{pending: map[step]int{}, took: map[step]time.Duration{}}
	for _, t := range turns {
		p.pending[t.step(bootstrapStep)]++
		if !t.batch.cold {
			p.pending[t.step(warmUpStep)]++
		}
		for _, m := range t.batch.measures {
			p.pending[t.step(m.name)]++
		}
	}
	return p
}

// do runs fn as the named step of a turn.
func (p *progress) do(t turn, name string, fn func() error) error {
	p.mu.Lock()
	p.current = fmt.Sprintf("%s, %s, round %d: %s", t.system.Name, t.batch.name, t.round+1, name)
	p.mu.Unlock()
	begun := time.Now()
	err := fn()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending[t.step(name)]--
	p.took[t.step(name)] = time.Since(begun)
	return err
}

// print writes a line every progressInterval until ctx ends.
func (p *progress) print(ctx context.Context, out io.Writer) {
	begun := time.Now()
	for Sleep(ctx, progressInterval) == nil {
		_, _ = fmt.Fprintln(out, p.line(time.Since(begun))) // The run does not depend on these lines.
	}
}

func (p *progress) line(elapsed time.Duration) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var left time.Duration
	for s, times := range p.pending {
		took, known := p.took[s]
		if !known {
			took = usualStep
		}
		left += time.Duration(times) * took
	}
	percent := 100 * elapsed.Seconds() / (elapsed + left).Seconds()
	return fmt.Sprintf("%3.0f%%, about %v left. %s", percent, left.Round(time.Second), p.current)
}
