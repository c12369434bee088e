package entity

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A healthy sender's messages wait for one retry, however many senders keep failing slowly.
func TestDelivery_FirstAttemptsBeforeRetries(t *testing.T) {
	const slow = 5 * time.Second
	for _, senders := range []int{10, maxSendingPerReceiver + 20} {
		t.Run(fmt.Sprint(senders), func(t *testing.T) {
			setup{}.run(t, func(t *testing.T, r *rig) {
				attempted := make([]atomic.Bool, senders)
				for i := range senders {
					note := func(context.Context, *Entity[account]) error {
						attempted[i].Store(true)
						return nil
					}
					r.do(fmt.Sprint(i), r.send("b", steps(sleep(slow), note, add(-100))))
				}
				time.Sleep(time.Duration(senders+2) * slow)
				// Retries run while the last first attempts back off, so those attempts can come later.
				deadline := time.Now().Add(time.Duration(senders) * slow)
				for i := range attempted {
					for !attempted[i].Load() {
						if time.Now().After(deadline) {
							t.Fatalf("the message of sender %d has had no attempt", i)
						}
						time.Sleep(slow)
					}
				}
				for round := range 3 {
					r.do("healthy", r.send("b", slices.Repeat([]script{add(1)}, 5)...))
					r.await("b", account{Balance: 5 * (round + 1)}, slow+time.Second)
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// Under an endless stream of first attempts, slow retries run, but only for their share of the time.
func TestInbox_RetriesDoNotStarve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b inbox
		b.enter(false)
		b.enter(true)
		b.leave(b.enter(true)) // This message gives up.
		retries := 0
		for began := time.Now(); time.Since(began) < 100*time.Second; {
			current := b.admitted
			if current.retry {
				retries++
				time.Sleep(time.Second)
			}
			time.Sleep(time.Millisecond)
			b.enter(current.retry)
			b.leave(current)
		}
		if want := 100 / retryShare; retries != want {
			t.Errorf("got %d retries of 1 s in 100 s, want %d", retries, want)
		}
	})
}

// The messages of one handler go to their receiver in one delivery, so that no retry comes between them.
func TestOutbox_Post_IsAtomic(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		const slow = 5 * time.Second
		for i := range 10 {
			r.do(fmt.Sprint(i), r.send("b", steps(sleep(slow), add(-100))))
		}
		time.Sleep(12 * slow)
		// The messages to other keys give the first delivery time to start.
		sends := []script{r.send("b", add(1))}
		for i := range maxSends - 2 {
			sends = append(sends, r.send(fmt.Sprint("other-", i), read))
		}
		sends = append(sends, r.send("b", add(1)))
		for round := range 10 {
			r.do("healthy", steps(sends...))
			r.await("b", account{Balance: 2 * (round + 1)}, slow+time.Second)
			time.Sleep(time.Second)
		}
	})
}
