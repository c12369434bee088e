//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/internal/strain"
	"github.com/oarlock/oarlock/node"
)

const (
	processes     = 3
	shards        = 16
	writeInterval = 500 * time.Millisecond
	sessionTTL    = 5 * time.Second
)

// A request may start the service, and begin or end its part of the condition.
type request struct {
	Open       *settings
	Begin, End bool
	Progress   bool // include hold.Progress in the reply
}

type settings struct {
	System     system
	Condition  condition
	Index      int
	Dir, Level string
	Addrs      []string // of the nodes, or etcd's addresses for clients and then for peers
	Fixed      bool
}

// A reply has what a process has done so far.
type reply struct {
	At       time.Time
	Holds    []hold
	Steps    int64 // of work
	Failover node.Failover
}

// A service is one of the measured processes, or a server. Its goroutines stop with the process.
type service struct {
	settings
	began    chan struct{}   // closed when the condition begins
	strained context.Context // ends with the condition
	end      context.CancelFunc
	steps    atomic.Int64
	node     atomic.Pointer[node.Node] // nil unless oarlock has opened

	mu    sync.Mutex // guards holds and what they point to
	holds []*hold
}

func newService() *service {
	s := &service{began: make(chan struct{})}
	s.strained, s.end = context.WithCancel(context.Background())
	return s
}

func (s *service) handle(q request) (reply, error) {
	if q.Open != nil {
		s.settings = *q.Open
		run := map[system]func(context.Context) error{
			oarlock: s.runOarlock, etcd: s.runEtcd, plain: s.runPlain, etcdServer: s.serveEtcd,
		}[s.System]
		go func() { exit(run(context.Background())) }() // Stops with the process.
	}
	if q.Begin {
		close(s.began)
		go strain.Busy(s.strained, s.Condition.Busy, s.Condition.step) // Stops with the condition.
	}
	if q.End {
		s.end()
	}
	r := reply{At: time.Now(), Steps: s.steps.Load()}
	if n := s.node.Load(); n != nil {
		r.Failover = n.Status().Failover
	}
	s.update(func() {
		for i, h := range s.holds {
			r.Holds = append(r.Holds, *h)
			if !q.Progress {
				r.Holds[i].Progress = nil
			}
		}
	})
	return r, nil
}

// exit ends a process whose service has failed. The parent then shows the end of the log.
func exit(err error) {
	fmt.Fprintln(os.Stderr, "the service has failed:", err)
	os.Exit(1)
}

func (s *service) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// hold is the callback of a unit. It returns when ctx ends.
func (s *service) hold(ctx context.Context, k kind, unit int, write func(context.Context) error) {
	h := &hold{Kind: k, Unit: unit, Began: time.Now()}
	s.update(func() { s.holds = append(s.holds, h) })
	defer s.update(func() { h.Ended, h.Moved = time.Now(), errors.Is(context.Cause(ctx), node.ErrHandedOver) })
	if s.Condition.Work > 0 {
		s.work(ctx, h)
		return
	}
	for tick := time.Tick(writeInterval); ctx.Err() == nil; {
		if write(ctx) == nil {
			s.update(func() { h.Progress = append(h.Progress, time.Now()) })
		}
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
}

// work is busy while the condition lasts. It returns when ctx ends.
func (s *service) work(ctx context.Context, h *hold) {
	select {
	case <-s.began:
	case <-ctx.Done():
	}
	for last := (time.Time{}); ctx.Err() == nil && s.strained.Err() == nil; s.steps.Add(1) {
		s.Condition.step()
		if time.Since(last) >= writeInterval {
			last = time.Now()
			s.update(func() { h.Progress = append(h.Progress, last) })
		}
	}
	<-ctx.Done()
}

// runPlain runs a fixed share of the partitions.
func (s *service) runPlain(ctx context.Context) error {
	for unit := s.Index; unit < s.Condition.Work; unit += processes {
		go s.hold(ctx, partition, unit, nil) // Stops with the process.
	}
	select {}
}
