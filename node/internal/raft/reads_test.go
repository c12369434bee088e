package raft

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A burst of reads on every replica succeeds, and does not delay the leader's confirmation.
func TestHost_ReadShared_Burst(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())()
	synctest.Test(t, func(t *testing.T) {
		const delay, burst = 20 * time.Millisecond, 1000
		hosts := startGroup(t, memnet.New(memnet.Options{Delay: delay}), 7, func(uint64) vfs.FS { return vfs.NewMem() })
		leader := hosts[(&five{t: t, hosts: hosts}).leader()]
		time.Sleep(time.Second)
		var readers sync.WaitGroup
		defer readers.Wait()
		var report sync.Once
		for _, h := range hosts {
			for i := range burst {
				readers.Go(func() {
					time.Sleep(delay + time.Duration(i%4)*time.Millisecond)
					if err := h.ReadShared(t.Context(), 1, time.Second); err != nil {
						report.Do(func() { t.Errorf("a read of the burst: %v", err) })
					}
				})
			}
		}
		time.Sleep(delay)
		began := time.Now()
		if err := leader.Read(t.Context(), 1, time.Second); err != nil || time.Since(began) > 3*delay {
			t.Errorf("the confirmation: got %v after %v, want success in one round trip", err, time.Since(began))
		}
	})
}

// A read that was already in flight does not answer a caller.
func TestSharedReads_EarlierReadDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := sharedReads{slots: make(chan struct{}, 1)}
		go func() { // stops after a second
			_ = r.do(t.Context(), time.Minute, time.Hour, func() error { time.Sleep(time.Second); return nil })
		}()
		synctest.Wait()
		if err := r.do(t.Context(), time.Minute, time.Hour, func() error { return ErrNotAppended }); !errors.Is(err, ErrNotAppended) {
			t.Errorf("got %v, want the error of the caller's own read", err)
		}
	})
}

// A read whose answer is lost delays later reads only briefly.
func TestSharedReads_LostRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := sharedReads{slots: make(chan struct{}, 1)}
		go func() { // stops with the test
			_ = r.do(t.Context(), time.Minute, time.Second, func() error { <-t.Context().Done(); return ErrOutcomeUnknown })
		}()
		synctest.Wait()
		if err := r.do(t.Context(), 2*time.Second, time.Second, func() error { return nil }); err != nil {
			t.Errorf("the next read: %v", err)
		}
	})
}

// A caller repeats an unanswered read at growing intervals, and takes the first result.
func TestSharedReads_Repeats(t *testing.T) {
	const timeout = 10 * time.Second
	for name, c := range map[string]struct {
		lost, wantReads uint64
		delay, wantTook time.Duration
		want            error
	}{
		"Prompt":  {wantReads: 1},
		"Slow":    {delay: 2 * time.Second, wantReads: 2, wantTook: 2 * time.Second},
		"TwoLost": {lost: 2, wantReads: 3, wantTook: 3 * time.Second},
		"AllLost": {lost: 100, wantReads: 4, wantTook: timeout, want: ErrOutcomeUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(timeout) // The remaining reads end.
			r, began := sharedReads{slots: make(chan struct{}, 1)}, time.Now()
			err := r.do(t.Context(), time.Second, time.Second, func() error {
				if r.begun.Load() <= c.lost {
					time.Sleep(timeout)
					return ErrOutcomeUnknown
				}
				time.Sleep(c.delay)
				return nil
			})
			if took, reads := time.Since(began), r.begun.Load(); !errors.Is(err, c.want) || took != c.wantTook || reads != c.wantReads {
				t.Errorf("%s: got %v after %v and %d reads, want %v after %v and %d", name, err, took, reads, c.want, c.wantTook, c.wantReads)
			}
		})
	}
}
