package tasktest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/task"
	"github.com/oarlock/oarlock/node/task/tasktest"
)

// A slow last save succeeds after Stop and is refused after Lose. Each run finds what was saved.
func TestTask_StopAndLose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := tasktest.New[string](t, "acme")
		var cause error
		work := func(ctx context.Context, t *task.Task[string]) error {
			shard := tt.Node().Shard(t.Key).Guarded(t)
			saved, _ := shard.Get(ctx, "saved")
			t.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(saved.Value) }))
			<-ctx.Done()
			cause = context.Cause(ctx)
			time.Sleep(30 * time.Second)
			_, err := shard.Put(context.WithoutCancel(ctx), "saved", []byte(t.Value), nil)
			return err
		}
		var last node.Token
		for _, step := range []struct {
			value, wantSaved   string
			end                func() error
			wantCause, wantErr error
		}{
			{"first", "", tt.Stop, node.ErrHandedOver, nil},
			{"second", "first", tt.Lose, node.ErrLost, node.ErrFenced},
			{"third", "first", tt.Stop, node.ErrHandedOver, nil},
		} {
			token := tt.Start(step.value, work).Token()
			if got := tt.Do(httptest.NewRequest("GET", "/", nil)).Body.String(); got != step.wantSaved || token <= last {
				t.Errorf("%s run: got %q under token %v, want %q and more than %v", step.value, got, token, step.wantSaved, last)
			}
			if err := step.end(); !errors.Is(err, step.wantErr) || !errors.Is(cause, step.wantCause) {
				t.Errorf("%s run: got %v after the cause %v, want %v after %v", step.value, err, cause, step.wantErr, step.wantCause)
			}
			last = token
		}
	})
}

// Wait returns each kind of failure, and the function does not run again.
func TestTask_Wait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := tasktest.New[int](t, "acme")
		for want, fail := range map[string]func(*task.Task[int]) error{
			"no database": func(*task.Task[int]) error { return errors.New("no database") },
			"panic: bug":  func(*task.Task[int]) error { panic("bug") },
			"no queue": func(t *task.Task[int]) error {
				t.Go(func(context.Context) error { return errors.New("no queue") })
				<-t.Done()
				return nil
			},
		} {
			runs := 0
			tt.Start(0, func(_ context.Context, t *task.Task[int]) error {
				runs++
				return fail(t)
			})
			time.Sleep(time.Second)
			if err := tt.Wait(); !strings.Contains(fmt.Sprint(err), want) || runs != 1 {
				t.Errorf("got %v after %d runs, want %q after one", err, runs, want)
			}
		}
	})
}

// Wake has the function called again with the same task, whether it has returned or still runs. Wait returns
// the result of that call, and a failed run is not woken.
func TestTask_Wake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := tasktest.New[int](t, "acme")
		var calls atomic.Int64
		errThird := errors.New("the third call fails")
		work := func(context.Context, *task.Task[int]) error {
			call := calls.Add(1)
			time.Sleep(time.Second)
			if call == 3 {
				return errThird
			}
			return nil
		}
		want := func(step string, wantCalls int64, wantErr error) {
			t.Helper()
			if err := tt.Wait(); !errors.Is(err, wantErr) || calls.Load() != wantCalls {
				t.Errorf("%s: got %v after %d calls, want %v after %d", step, err, calls.Load(), wantErr, wantCalls)
			}
		}
		tt.Start(0, work)
		tt.Wake()
		want("a wake-up during a call", 2, nil)
		tt.Wake()
		if got := calls.Load(); got != 3 {
			t.Errorf("Wake has returned after %d calls, want 3", got)
		}
		want("a wake-up after a call", 3, errThird)
		tt.Wake()
		want("a wake-up after a failure", 3, errThird)
		tt.Start(0, work)
		time.Sleep(5 * time.Second)
		want("the next run", 4, nil)
	})
}

// The client receives a response while the handler runs, and the stream ends with the task.
func TestTask_Client(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tt := tasktest.New[int](t, "acme")
		tt.Start(0, func(_ context.Context, t *task.Task[int]) error {
			t.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				http.NewResponseController(w).Flush()
				<-t.Stopping()
				io.WriteString(w, "goodbye")
			}))
			return nil
		})
		response, err := tt.Client().Get("http://service.test/events")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if err := tt.Stop(); err != nil {
			t.Error(err)
		}
		if got, err := io.ReadAll(response.Body); string(got) != "goodbye" || err != nil {
			t.Errorf("got %q, %v, want goodbye", got, err)
		}
	})
}
