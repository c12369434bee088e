//go:build integration && unix

package examples

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/examples/internal/feeds"
)

const feedCount = 12

// Feeds with slow batches skip nothing through a rollout, a scale-out and a kill. Only the feeds of the
// killed process repeat a batch.
func TestMixed_Poller(t *testing.T) {
	d := deploy(t, "poller")
	w := &webhook{t: t, last: map[string]feeds.Delivery{}, mayRepeat: map[string]bool{}}
	upstream := httptest.NewServer(feeds.Handler(2*time.Second, w.receive))
	defer upstream.Close()
	defer w.stopChecking()
	for i := range feedCount {
		value := fmt.Sprintf(`{"source": "%[1]s/%[2]d", "webhook": "%[1]s/%[2]d"}`, upstream.URL, i)
		if _, err := d.oarlock("tasks", "put", "feeds", fmt.Sprint(i), value); err != nil {
			t.Fatal(err)
		}
	}
	settle := func() map[string][]string {
		keys := d.awaitTasks("feeds", "equal shares", func(keys map[string][]string) bool {
			for name := range d.pods {
				if len(keys[name]) != feedCount/len(d.pods) {
					return false
				}
			}
			return true
		})
		w.awaitProgress(d)
		return keys
	}
	settle()
	d.rollOut()
	settle()
	d.awaitReady(d.start("d", "--no-replicas"))
	w.allowRepeat(settle()["b"])
	d.stop("b", syscall.SIGKILL)
	settle()
}

// A webhook checks the order of each feed's deliveries.
type webhook struct {
	t *testing.T

	mu        sync.Mutex // guards the fields below
	last      map[string]feeds.Delivery
	mayRepeat map[string]bool
	closing   bool // deliveries fail from now on, and are repeated
}

func (w *webhook) receive(got feeds.Delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, seen := w.last[got.Feed]
	w.last[got.Feed] = got
	want := 1
	if seen {
		want = last.First + feeds.BatchSize
	}
	switch {
	case w.closing:
	case w.mayRepeat[got.Feed] && got.First == last.First && got.Token > last.Token:
		w.t.Logf("feed %s repeats a batch after the kill", got.Feed)
		delete(w.mayRepeat, got.Feed)
	case got.First != want || got.Token < last.Token:
		w.t.Errorf("at %v: got %+v after %+v, want event %d and no smaller token", time.Now(), got, last, want)
	}
}

func (w *webhook) allowRepeat(keys []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range keys {
		w.mayRepeat[key] = true
	}
}

func (w *webhook) stopChecking() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closing = true
}

func (w *webhook) latest() map[string]feeds.Delivery {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.last)
}

func (w *webhook) awaitProgress(d *deployment) {
	before := w.latest()
	for i := range feedCount {
		key := fmt.Sprint(i)
		d.await("a new batch of feed "+key, func() bool { return w.latest()[key].First > before[key].First })
	}
}
