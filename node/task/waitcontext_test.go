package task

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// The context ends for each reason, whether or not a caller has waited for it before.
func TestWaitContext(t *testing.T) {
	errGone := errors.New("the client has gone")
	causes := map[string]error{
		"request": errGone, "holder": context.Canceled, "deadline": context.DeadlineExceeded, "release": context.Canceled,
	}
	for reason, want := range causes {
		for _, waited := range []bool{false, true} {
			t.Run(fmt.Sprint(reason, ",waited=", waited), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					request, endRequest := context.WithCancelCause(t.Context())
					holder, endHolder := context.WithCancel(t.Context())
					c := &waitContext{request: request, holder: holder, deadline: time.Now().Add(time.Second)}
					defer c.release()
					if err := c.Err(); err != nil || c.derived != nil {
						t.Fatalf("got the error %v and the derived context %v, want neither", err, c.derived)
					}
					if waited && syncx.IsClosed(c.Done()) {
						t.Fatal("Done is closed too early")
					}
					ends := map[string]func(){
						"request":  func() { endRequest(errGone) },
						"holder":   endHolder,
						"deadline": func() { time.Sleep(time.Second) },
						"release":  c.release,
					}
					ends[reason]()
					synctest.Wait()
					if c.Err() == nil || !syncx.IsClosed(c.Done()) {
						t.Fatal("the context has not ended")
					}
					if got := context.Cause(c); !errors.Is(got, want) {
						t.Errorf("got the cause %v, want %v", got, want)
					}
				})
			})
		}
	}
}
