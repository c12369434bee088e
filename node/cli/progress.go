package cli

import (
	"strings"
	"time"
)

const (
	barWidth    = 24
	redrawEvery = 100 * time.Millisecond
	// logEvery is how often progress is printed if it cannot be redrawn, as in the log of a script.
	logEvery = 10 * time.Second
)

// A progress shows how far a long command is. On a terminal it redraws one line.
type progress struct {
	log   *stream
	title safe
	last  time.Time // of the last output, or of the start
	ticks int       // number of times drawn
}

func (r *run) progress(format string, args ...any) *progress {
	return &progress{log: r.log, title: text(format, args...), last: time.Now()}
}

// update shows that done of total steps are complete. If total is zero, the bar only shows motion.
func (p *progress) update(done, total int, detail any) {
	if !p.log.styled() {
		if time.Since(p.last) >= logEvery {
			p.last = time.Now()
			p.log.line("%v: %v", p.title, detail)
		}
		return
	}
	if p.ticks > 0 && time.Since(p.last) < redrawEvery {
		return
	}
	p.last = time.Now()
	p.ticks++
	bar := strings.Repeat(" ", p.ticks%(barWidth-2)) + "<=>"
	if total > 0 {
		bar = strings.Repeat("=", barWidth*min(max(done, 0), total)/total)
	}
	bar += strings.Repeat(" ", barWidth-len(bar))
	// Wrapping is off for this line, because a line that wraps cannot be redrawn.
	p.log.raw("\r\x1b[K\x1b[?7l" + string(text("%v [%v] %v", p.title, safe(bar), detail)) + "\x1b[?7h")
}

// clear removes the bar.
func (p *progress) clear() {
	if p.ticks > 0 {
		p.log.raw("\r\x1b[K")
	}
	p.ticks = 0
}
