package entity

import "sync"

// A throttle limits the work in progress for each key. Work that waits needs no goroutine.
type throttle[K comparable] struct {
	limit int

	mu    sync.Mutex // guards lines
	lines map[K]line
}

type line struct {
	running int
	waiting []func()
}

// enter calls start, now or when earlier work has left. start must not block, and its work must call
// leave.
func (t *throttle[K]) enter(key K, start func()) {
	t.update(key, func(l *line) { l.waiting = append(l.waiting, start) })
}

func (t *throttle[K]) leave(key K) { t.update(key, func(l *line) { l.running-- }) }

func (t *throttle[K]) update(key K, change func(*line)) {
	start := func() {}
	defer func() { start() }()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lines == nil {
		t.lines = map[K]line{}
	}
	l := t.lines[key]
	change(&l)
	if l.running < t.limit && len(l.waiting) > 0 {
		start, l.waiting[0] = l.waiting[0], nil
		l.running, l.waiting = l.running+1, l.waiting[1:]
	}
	t.lines[key] = l
	if l.running == 0 {
		delete(t.lines, key)
	}
}
