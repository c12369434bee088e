package task_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/task"
)

// A request sees an acknowledged Put although the holder's replica lags.
func TestForward_LaggingHolder(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		f.startAll()
		f.Disk(2).Slow(100 * time.Millisecond)
		for i := range 24 {
			key, value := fmt.Sprint("key-", i%12), fmt.Sprint(i)
			f.put(key, value)
			f.wantAnswer(1, key, "", value)
		}
		f.Disk(2).Heal()
		f.wantStatus(0, "", http.StatusNotFound)
		f.wantStatus(0, strings.Repeat("k", 2000), http.StatusNotFound)
	})
}

// A request sees an acknowledged Put although the holder's watch is a round trip behind.
func TestForward_DistantHolder(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		f.open(0)
		worker := harness.AddClient(f.Cluster)
		f.start(worker)
		key := f.fill(1)[0]
		for i := range worker {
			f.Delay(i, worker, 100*time.Millisecond, 0)
		}
		time.Sleep(time.Second)
		f.put(key, "answers the waiting poll")
		time.Sleep(20 * time.Millisecond)
		f.put(key, "latest")
		f.wantAnswer(worker, key, "", "latest")
	})
}

// Each kind of planned stop cancels the task after its requests. A request that never ends is
// canceled.
func TestForward_PlannedStop(t *testing.T) {
	inBothPlacements(t, func(t *testing.T, f *fleet) {
		began := make(chan struct{})
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			k.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				began <- struct{}{}
				<-k.Stopping()
				if k.Key == "endless" {
					<-r.Context().Done()
				} else {
					time.Sleep(7 * time.Second)
				}
				fmt.Fprint(w, ctx.Err() == nil && r.Context().Err() == nil)
			}))
			<-ctx.Done()
			return nil
		}
		f.startAll()
		for _, c := range []struct {
			key       string
			stop      func(key string)
			wantAlive bool
		}{
			{"changed", func(key string) { f.put(key, "next") }, true},
			{"deleted", func(key string) { f.at(0).set.Delete(t.Context(), key) }, true},
			{"endless", func(key string) { f.put(key, "next") }, false},
			{"moved", func(key string) { f.stop(f.running(key).node) }, true},
		} {
			f.put(c.key, "v")
			other := (f.awaitRun(c.key).node + 1) % 3
			var request sync.WaitGroup
			request.Go(func() { f.wantAnswer(other, c.key, "", fmt.Sprint(c.wantAlive)) })
			<-began
			c.stop(c.key)
			request.Wait()
		}
	})
}

// A request that waits for a starting task follows the task to its next node, with its whole body.
func TestForward_MoveWhileWaiting(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			if f.starts(k.Key) == 1 {
				<-ctx.Done()
				return nil
			}
			return echo(ctx, k)
		}
		f.startAll()
		f.put("a", "v")
		holder := f.awaitRun("a").node
		var requests sync.WaitGroup
		for _, body := range []string{"", strings.Repeat("x", 1<<20)} {
			for _, i := range harness.Others(f.Cluster, holder) {
				requests.Go(func() { f.wantAnswer(i, "a", body, "v"+body) })
			}
		}
		time.Sleep(2 * time.Second)
		f.stop(holder)
		requests.Wait()
	})
}

// The next run of a key starts only after a canceled request has returned.
func TestForward_CanceledRequestEndsFirst(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.work = func(_ context.Context, k *task.Task[string]) error {
			k.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				f.put("a", "next")
				<-r.Context().Done()
				time.Sleep(time.Second)
				fmt.Fprint(w, "starts: ", f.starts("a"))
			}))
			return nil
		}
		f.startAll()
		f.put("a", "v")
		f.wantAnswer(0, "a", "", "starts: 1")
	})
}

// A node that closes its clients' connections, as in a shutdown, keeps its connection to the holder.
func TestForward_ClosingClients(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.startAll()
		f.put("a", "v")
		holder := f.awaitRun("a").node
		for _, body := range []string{"", "x", "", "x"} {
			w := httptest.NewRecorder()
			w.Header().Set("Connection", "close")
			f.at((holder+1)%3).handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/a", strings.NewReader(body)))
			if got := w.Header().Get("Connection"); w.Code != http.StatusOK || got != "close" {
				t.Errorf("got status %d and Connection %q, want 200 and close", w.Code, got)
			}
			time.Sleep(time.Millisecond)
		}
		if got := f.at(holder).accepted.Load(); got != 1 {
			t.Errorf("got %d connections to the holder, want 1", got)
		}
	})
}
