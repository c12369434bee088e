package call

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A rig has three services without Raft. Node 0 calls, and node 1 holds every key at first.
type rig struct {
	t        *testing.T
	nodes    []*stub.Node
	services []*Service
	lost     context.Context
	lose     context.CancelFunc

	holder, admitted, runs atomic.Int32
	requests               [3]atomic.Int32 // that each node got with a body
	draining, ignoreRelays atomic.Bool
}

// runRig runs f with a method whose handler calls fn.
func runRig(t *testing.T, fn func(context.Context, *rig) error, f func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, nodes: stub.Start(t, 3)}
		r.lost, r.lose = context.WithCancel(t.Context())
		r.holder.Store(1)
		for i, n := range r.nodes {
			s := NewService(n.Runtime, n.Peers, route{rig: r, self: int32(i)})
			r.services = append(r.services, s)
			s.Shards.Handle("m", func(ctx context.Context, _ Request, reply *wire.CallReply) {
				r.runs.Add(1)
				reply.Status = wire.CallReply_OK
				if fn(ctx, r) != nil {
					reply.Status = wire.CallReply_FAILED
				}
			})
			n.ServeRPC(t, func(ctx context.Context, request rpc.Request) ([]byte, error) {
				q := &wire.CallRequest{}
				q.UnmarshalVT(request.Body)
				if len(q.Body) > 0 {
					r.requests[i].Add(1)
				}
				if r.ignoreRelays.Load() {
					q.RelayTo = ""
				}
				return s.Serve(ctx, q).MarshalVT()
			})
		}
		f(t, r)
	})
}

func succeed(context.Context, *rig) error { return nil }

// call checks a call's error, and how often its handler runs.
func (r *rig) call(q Request, want error, runs int32) {
	r.t.Helper()
	q.Method, q.Body = cmp.Or(q.Method, "m"), []byte("body")
	_, err := r.services[0].Shards.Call(r.t.Context(), q)
	if got := r.runs.Swap(0); !errors.Is(err, want) || errors.Is(err, base.ErrUnknown) != (want == base.ErrUnknown) || got != runs {
		r.t.Errorf("got %v after %d runs, want %v after %d", err, got, want, runs)
	}
}

func (r *rig) drop(i, k int) {
	r.nodes[0].Network.Drop(r.nodes[i].Peers.Addr(), r.nodes[k].Peers.Addr())
}

// reset breaks the connections between two nodes, and heals all links.
func (r *rig) reset(i, k int) {
	r.nodes[0].Network.Partition(r.nodes[i].Peers.Addr(), r.nodes[k].Peers.Addr())
	r.nodes[0].Network.HealAll()
}

// route is the Route of one node. Node 0 always believes that node 1 is the holder.
type route struct {
	Route
	*rig
	self int32
}

func (r route) Enter(string) (router.Admission, bool) {
	if holds := r.holder.Load() == r.self; !holds || r.draining.Load() {
		return nil, holds
	}
	r.admitted.Add(1)
	return fakeAdmission{rig: r.rig}, false
}

func (r route) Likely(string) string {
	if r.self == 0 {
		return stub.ID(1)
	}
	return stub.ID(int(r.holder.Load()))
}

func (r route) Candidates(key string) []string { return []string{r.Likely(key)} }
func (route) Group(string) int                 { return 0 }
func (route) Served(string, string)            {}
func (route) Changed() <-chan struct{}         { return nil }
func (route) Join() (func(), error)            { return func() {}, nil }
func (route) Life() context.Context            { return context.Background() }

type fakeAdmission struct {
	router.Hold
	*rig
}

func (a fakeAdmission) Check() error                             { return a.lost.Err() }
func (a fakeAdmission) Done() <-chan struct{}                    { return a.lost.Done() }
func (a fakeAdmission) Lost() context.Context                    { return a.lost }
func (a fakeAdmission) Leave()                                   { a.admitted.Add(-1) }
func (fakeAdmission) Attach(ctx context.Context) context.Context { return ctx }
