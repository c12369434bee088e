//go:build unix

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/node"
)

// errNotOnce means that a date has no completed run, or two.
var errNotOnce = errors.New("not each date has exactly one completed run")

// maxGap bounds the time between two completions. It allows for a failover on a very slow machine.
const maxGap = time.Minute

// An audit compares the reports of the processes with the bills and with the cluster's record.
type audit struct {
	dates    int
	begun    int
	latest   map[string]node.Token   // of the last attempt, by date
	tokens   map[string][]node.Token // of the attempts that were reported complete, by date
	recorded int                     // completions according to the cluster
	last     time.Time               // when the last completion was reported
	gap      time.Duration           // the longest time between two completions
}

func newAudit(dates int) *audit {
	return &audit{dates: dates, latest: map[string]node.Token{}, tokens: map[string][]node.Token{}}
}

func (a *audit) hear(out io.Writer, h heard) {
	switch h.Kind {
	case begins:
		a.begun++
		a.latest[h.Date] = max(a.latest[h.Date], h.Token)
	case completed:
		a.tokens[h.Date] = append(a.tokens[h.Date], h.Token)
		now := time.Now()
		if !a.last.IsZero() {
			a.gap = max(a.gap, now.Sub(a.last))
		}
		a.last = now
		_, _ = fmt.Fprintf(out, "  %s billed by %s under token %d\n", h.Date, h.from.Name, h.Token)
	case recorded:
		a.recorded = max(a.recorded, h.Completed)
	}
}

// complete reports whether the cluster has recorded all dates, and the last one has been reported.
func (a *audit) complete() bool {
	return a.recorded >= a.dates && a.latest[dateOf(a.dates-1)] != 0
}

// verdict checks that only the last attempt of each date completed, and that its bill exists.
func (a *audit) verdict(out io.Writer, bills string) error {
	if a.recorded != a.dates {
		return fmt.Errorf("%w: %d completions are recorded for %d dates", errNotOnce, a.recorded, a.dates)
	}
	for i := range a.dates {
		date := dateOf(i)
		// A process may be killed before it reports a completion, so a date may have no report.
		switch tokens, latest := a.tokens[date], a.latest[date]; {
		case len(tokens) > 1:
			return fmt.Errorf("%w: %s was completed twice", errNotOnce, date)
		case len(tokens) == 1 && tokens[0] != latest:
			return fmt.Errorf("%w: %s was completed under token %d, but ran again under %d", errNotOnce, date, tokens[0], latest)
		}
		if _, err := os.Stat(filepath.Join(bills, billName(date, a.latest[date]))); err != nil {
			return fmt.Errorf("%w: the bill of %s: %w", errNotOnce, date, err)
		}
	}
	if a.gap > maxGap {
		return fmt.Errorf("%w: for %v none was completed", errNotOnce, a.gap)
	}
	_, _ = fmt.Fprintf(out, "%d dates, %d runs begun, %d completed: each date was billed exactly once. The longest pause was %.1f s.\n",
		a.dates, a.begun, a.recorded, a.gap.Seconds())
	return nil
}
