package nodetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A Mirror keeps a copy of the records under a prefix by watching them, and checks the watch's
// guarantees: revisions never decrease, each change is delivered once, each change follows from the
// previous one, and no progress event precedes a change that it covers. It is safe for concurrent
// use.
type Mirror struct {
	k      *checker
	name   string
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex // guards the fields below
	records  map[string]node.Record
	known    map[string]bool // keys seen in an event; they are in records unless deleted
	last     node.Revision
	told     map[change]bool
	events   int
	synced   int
	progress []node.Revision
	err      error
}

// change is one change of one record.
type change struct {
	key string
	at  node.Revision
}

// Mirror starts watching prefix through s. The watch runs until Stop or the end of the test.
func (c *Cluster) Mirror(s *node.Shard, prefix string, o *node.WatchOptions) *Mirror {
	m := newMirror(c.checks, fmt.Sprintf("watch %q of shard %d", prefix, s.ID()))
	var ctx context.Context
	ctx, m.cancel = context.WithCancel(context.Background())
	c.t.Cleanup(m.cancel)
	events := s.Watch(ctx, prefix, o)
	go func() { // stops with ctx, or when the watch ends; Stop waits for it, and so does Values after it
		defer close(m.done)
		for e, err := range events {
			m.hear(e, err)
		}
	}()
	return m
}

func newMirror(k *checker, name string) *Mirror {
	return &Mirror{
		k: k, name: name, cancel: func() {}, done: make(chan struct{}), records: map[string]node.Record{}, known: map[string]bool{}, told: map[change]bool{},
	}
}

// Stop ends the watch and waits for it to finish.
func (m *Mirror) Stop() {
	m.cancel()
	<-m.done
}

// Done returns a channel that is closed when the watch has ended.
func (m *Mirror) Done() <-chan struct{} { return m.done }

// Values returns the mirror's current values by key.
func (m *Mirror) Values() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	values := make(map[string]string, len(m.records))
	for key, r := range m.records {
		values[key] = string(r.Value)
	}
	return values
}

// Events returns the number of put and delete events, and the number of EventSynced events.
func (m *Mirror) Events() (events, synced int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.events, m.synced
}

// Progress returns the revisions of the EventProgress events so far.
func (m *Mirror) Progress() []node.Revision {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.progress)
}

// Err returns the error that ended the watch, or nil.
func (m *Mirror) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Await waits until the mirror matches a listing of prefix through s. It fails the test if that
// takes longer than d.
func (m *Mirror) Await(s *node.Shard, prefix string, d time.Duration) {
	m.k.c.t.Helper()
	began := time.Now()
	for {
		want, err := listing(s, prefix)
		if err == nil && maps.Equal(want, m.Values()) {
			return
		}
		if time.Since(began) > d || m.Err() != nil {
			m.k.c.t.Fatalf("%s: got %q after %v, want %q (%v)", m.name, m.Values(), time.Since(began), want, errors.Join(err, m.Err()))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func listing(s *node.Shard, prefix string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), converge)
	defer cancel()
	l, err := s.List(ctx, prefix, nil)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for r, err := range l.All() {
		if err != nil {
			return nil, err
		}
		values[r.Key] = string(r.Value)
	}
	return values, nil
}

// hear processes one result of the watch.
func (m *Mirror) hear(e node.Event, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.err = err
		return
	}
	if e.Revision < m.last {
		m.k.failf("%s: %v of revision %d came after revision %d", m.name, e.Type, e.Revision, m.last)
	}
	if n := len(m.progress); n > 0 && e.Revision <= m.progress[n-1] && e.Type != node.EventProgress {
		m.k.failf("%s: %v of revision %d came after progress %d", m.name, e.Type, e.Revision, m.progress[n-1])
	}
	m.last = max(m.last, e.Revision)
	switch e.Type {
	case node.EventSynced:
		m.synced++
	case node.EventProgress:
		m.progress = append(m.progress, e.Revision)
	default:
		m.events++
		m.changeLocked(e)
	}
}

// changeLocked checks that a change follows from the known state, and applies it.
func (m *Mirror) changeLocked(e node.Event) {
	id := change{e.Record.Key, e.Revision}
	if m.told[id] {
		m.k.failf("%s: the change of %q at revision %d was told twice", m.name, id.key, id.at)
	}
	m.told[id] = true
	was := m.records[id.key]
	known := m.known[id.key] || m.synced > 0 // a completed listing covers every key
	m.known[id.key] = true
	if known && !e.Listed && e.Prev.Mod != was.Mod { // a listing has no previous record
		m.k.failf("%s: the change of %q at revision %d follows revision %d, and %d was told before", m.name, id.key, id.at, e.Prev.Mod, was.Mod)
	}
	if e.Type == node.EventDelete {
		delete(m.records, id.key)
		return
	}
	m.records[id.key] = e.Record
}
