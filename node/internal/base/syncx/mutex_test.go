package syncx

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The mutex is exclusive, every waiter gets it, and a waiter that gives up does not take it.
func TestMutex_Lock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x Mutex
		x.Init()
		var all sync.WaitGroup
		began := time.Now()
		for range 3 {
			all.Go(func() { // stops after its turn
				if err := x.Lock(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
				x.Unlock()
			})
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if err := x.Lock(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v while another has it, want the end of ctx", err)
		}
		all.Wait()
		if time.Since(began) != 3*time.Second {
			t.Errorf("three turns of a second took %v", time.Since(began))
		}
	})
}
