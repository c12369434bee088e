//go:build integration

package raft

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/logbridge"
)

// held applies nothing until it is closed.
type held struct {
	inert
	until chan struct{}
}

func (m held) Update(es []sm.Entry) ([]sm.Entry, error) { <-m.until; return es, nil }

// A replica that once held many entries in memory accepts proposals after a sleep. Dragonboat's own
// limit would refuse them until the replica has had eleven election timeouts of ticks.
func TestHost_ProposeAfterBurstAndSleep(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())()
	synctest.Test(t, func(t *testing.T) {
		m := held{until: make(chan struct{})}
		h, _, end := inMemory(t, raftvfs.NewMem(), m)
		time.Sleep(5 * time.Second)
		var burst sync.WaitGroup
		entry := make([]byte, 33<<20)
		for range 3 {
			burst.Go(func() { _ = h.Propose(t.Context(), 1, entry, time.Second) })
		}
		time.Sleep(100 * time.Millisecond)
		close(m.until)
		burst.Wait()
		h.Sleep(1, time.Hour)
		time.Sleep(10 * time.Second)
		if err := errors.Join(h.Propose(t.Context(), 1, []byte("x"), time.Second), h.Close(), end()); err != nil {
			t.Error(err)
		}
	})
}
