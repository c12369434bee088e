package task

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/node"
)

// route is the node.Router of a set. It follows the set's current placement.
type route struct{ *localSet }

// An admission lets a request wait for its task, and then run. A handover waits until leave is called.
type admission struct {
	holder *holder
	key    string
	leave  func() // may be called more than once
}

type admissionKey struct{}

func (r route) Admit(key string) (node.Admission, bool) {
	h := r.holderOf(key)
	if h == nil || h.stopping() {
		return node.Admission{}, false
	}
	entered, _ := h.mirror.runner.route.Enter(key)
	if entered == nil {
		return node.Admission{}, false
	}
	a := &admission{holder: h, key: key, leave: sync.OnceFunc(entered.Leave)}
	return node.Admission{
		Hold: h.hold,
		// A waiting request outlives the hold and follows its key. A running request ends with its task.
		Lost: context.Background(),
		Attach: func(ctx context.Context) context.Context {
			return context.WithValue(entered.Attach(ctx), admissionKey{}, a)
		},
		Leave: a.leave,
	}, true
}

func (r route) Candidates(key string) []string {
	if p := r.placement.Load(); p != nil {
		return p.route.Candidates(key)
	}
	return nil
}

func (r route) Group(key string) int {
	if p := r.placement.Load(); p != nil {
		return p.route.Group(key)
	}
	return r.n.Shard(key).ID()
}

func (r route) Served(key, node string) {
	if p := r.placement.Load(); p != nil {
		p.route.Served(key, node)
	}
}

func (r route) Changed() <-chan struct{} { return r.rerouted.Next() }

// followHolders fires s.rerouted whenever the placement or its route changes, until the node stops.
func (s *localSet) followHolders() {
	for s.rt.Ctx.Err() == nil {
		replaced := s.replaced.Next()
		var moved <-chan struct{}
		if p := s.placement.Load(); p != nil {
			moved = p.route.Changed()
		}
		s.rerouted.Notify()
		select {
		case <-replaced:
		case <-moved:
		case <-s.rt.Ctx.Done():
		}
	}
}
