package commit

import (
	"sync"
	"time"
)

// A node is busy once busyEntries entries have each found at least busyCallers callers of several
// shards in flight. It stays busy until no entry has done so for busyFor.
const (
	busyEntries = 16
	busyCallers = 8
	busyFor     = 100 * time.Millisecond
)

// Bounds on Pacer.Patience.
const (
	minPatience = 2 * time.Millisecond
	maxPatience = 25 * time.Millisecond
)

// A Pacer decides when the shards of a node propose. On a busy node they share a sequencer, so that their
// entries share log writes, network frames and syncs. Otherwise each shard has a sequencer of its own. The
// zero value is ready to use.
type Pacer struct {
	shared sequencer

	mu       sync.Mutex    // guards the fields below
	callers  int           // of the entries in flight
	latest   *sequencer    // identifies the shard whose entry began last
	streak   int           // entries in a row that count towards busyEntries
	streakAt time.Time     // when the last of them began
	usual    time.Duration // moving average of the entries' durations
}

// Busy reports whether many callers have been writing to several shards for some time.
func (p *Pacer) Busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.streak >= busyEntries && time.Since(p.streakAt) < busyFor
}

// Patience returns the time after which an entry is late. No other shard waits for a late entry.
func (p *Pacer) Patience() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.patienceLocked()
}

func (p *Pacer) patienceLocked() time.Duration {
	return min(max(4*p.usual, minPatience), maxPatience)
}

func (p *Pacer) entryBegan(shard *sequencer, callers int, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	alone := p.callers == 0 || p.latest == shard // The other entries in flight may be stuck.
	p.latest = shard
	p.callers += callers
	if alone || p.callers < busyCallers {
		return
	}
	if now.Sub(p.streakAt) >= busyFor {
		p.streak = 0
	}
	p.streak++
	p.streakAt = now
}

func (p *Pacer) entryEnded(callers int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.callers -= callers
	p.usual += (min(took, p.patienceLocked()) - p.usual) / 16
}
