package router

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// routerOf returns the node's router for a shard with replicas on the given nodes.
func routerOf(n *stub.Node, replicas ...int) *Router {
	_, shards := n.Shards(nil, replicas...)
	return NewSet(n.Runtime, n.Peers, shards).Routers[0]
}

func outcome(o wire.Outcome) *wire.OwnerReply { return &wire.OwnerReply{Outcome: o} }

func result(s fsmpb.Result_Status) *wire.OwnerReply {
	return &wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Result{Result: &fsmpb.Result{Status: s}}}
}

func put(size int) *fsmpb.Op {
	return &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Value: make([]byte, size)}}}
}

// A failed write reports ErrUnknown exactly if some attempt may have been applied.
func TestRouter_Commit_Errors(t *testing.T) {
	type replies = []*wire.OwnerReply // The last reply repeats, and nil is a lost reply.
	ok, maybe := result(fsmpb.Result_OK), outcome(wire.Outcome_UNKNOWN)
	full, busy := outcome(wire.Outcome_NO_SPACE), outcome(wire.Outcome_OVERLOADED)
	for name, c := range map[string]struct {
		replies           replies
		want              error
		unknown, repeated bool
	}{
		"Done":                   {replies: replies{ok}},
		"DoneAfterElection":      {replies: replies{notOwner(""), ok}},
		"DoneAfterLostReply":     {replies: replies{nil, ok}, repeated: true},
		"NoOwner":                {replies: replies{notOwner("")}, want: base.ErrNoQuorum},
		"NoOwnerAfterLostReply":  {replies{nil, notOwner("")}, context.DeadlineExceeded, true, true},
		"NoSpace":                {replies: replies{full, ok}, want: base.ErrNoSpace},
		"NoSpaceAfterUnknown":    {replies{maybe, full}, base.ErrNoSpace, true, true},
		"Overloaded":             {replies: replies{busy, ok}, want: base.ErrOverloaded},
		"OverloadedAfterUnknown": {replies: replies{maybe, busy, ok}, repeated: true},
		"NoSession":              {replies: replies{result(fsmpb.Result_NO_SESSION)}, want: base.ErrNoSession},
		"NoSessionAfterUnknown":  {replies{maybe, result(fsmpb.Result_NO_SESSION)}, base.ErrSessionEnded, true, true},
		"ResultDiscarded":        {replies: replies{result(fsmpb.Result_BELOW)}, want: base.ErrUnknown, unknown: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := stub.Start(t, 2)
				var calls atomic.Int32
				nodes[1].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply {
					return c.replies[min(int(calls.Add(1)), len(c.replies))-1]
				})
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				_, repeated, err := routerOf(nodes[0], 1).CommitWithin(ctx, time.Second, "put", put(1))
				if !errors.Is(err, c.want) || errors.Is(err, base.ErrUnknown) != c.unknown || repeated != c.repeated {
					t.Errorf("got %v, repeated %v; want %v, unknown %v, repeated %v", err, repeated, c.want, c.unknown, c.repeated)
				}
			})
		})
	}
}

// The next attempt goes to the likely owner, and after failures to the other replicas as relays.
func TestRouter_Target(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		self, id := stub.Start(t, 1)[0], stub.ID
		for name, c := range map[string]struct {
			missed []int
			then   func(*Router)
			avoid  []string
			want   int
			relay  bool
		}{
			"PreferredOwner":            {want: 1},
			"LastServer":                {then: func(r *Router) { r.Served(id(3), false, "") }, want: 3},
			"OwnerMissed":               {missed: []int{1}, want: 2, relay: true},
			"ConcurrentMissesCountOnce": {missed: []int{1, 1}, want: 2, relay: true},
			"RelayMissed":               {missed: []int{1, 2}, want: 3, relay: true},
			"AllMissed":                 {missed: []int{1, 2, 3}, want: 1},
			"RelayWorks":                {missed: []int{1}, then: func(r *Router) { r.Served(id(2), true, id(1)) }, want: 2, relay: true},
			"RelayNamesNewOwner":        {missed: []int{1}, then: func(r *Router) { r.Served(id(2), true, id(3)) }, want: 3},
			"OwnerIsBack":               {missed: []int{1}, then: func(r *Router) { r.Served(id(1), false, "") }, want: 1},
			"OwnerChanged":              {missed: []int{1}, then: func(r *Router) { r.Local.SetHint(id(2)) }, want: 2},
			"NewOwnerFailedAsRelay":     {then: func(r *Router) { r.Local.SetHint(id(2)); r.Missed(id(2), true, true) }, want: 2},
			"AvoidsUnresponsive":        {avoid: []string{id(1), id(2)}, want: 3, relay: true},
			"AllUnresponsive":           {avoid: []string{id(1), id(2), id(3)}, want: 1},
		} {
			r := routerOf(self, 1, 2, 3)
			for _, i := range c.missed {
				r.Missed(id(i), i != 1, false)
			}
			if c.then != nil {
				c.then(r)
			}
			if node, relay := r.TargetAvoiding(c.avoid); node != id(c.want) || relay != c.relay {
				t.Errorf("%s: got %s, relay %v; want node %d, relay %v", name, node, relay, c.want, c.relay)
			}
		}
	})
}

// A node relays only on request, directly if it can, and never hides that a write may have been applied.
func TestRouter_Handle_Relay(t *testing.T) {
	for name, c := range map[string]struct {
		relay bool
		first *wire.OwnerReply // of node 1; node 2 always succeeds
		want  wire.Outcome
		hint  string
	}{
		"NotAsked":   {false, outcome(wire.Outcome_DONE), wire.Outcome_NOT_OWNER, stub.ID(1)},
		"Served":     {true, outcome(wire.Outcome_DONE), wire.Outcome_DONE, stub.ID(1)},
		"Redirected": {true, notOwner(stub.ID(2)), wire.Outcome_DONE, stub.ID(2)},
		"Unknown":    {true, outcome(wire.Outcome_UNKNOWN), wire.Outcome_UNKNOWN, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := stub.Start(t, 3)
			for i, reply := range []*wire.OwnerReply{c.first, outcome(wire.Outcome_DONE)} {
				nodes[i+1].Serve(t, func(q *wire.OwnerRequest) *wire.OwnerReply {
					if q.GetRelay() {
						t.Errorf("%s: node %d was asked to relay again", name, i+1)
					}
					return reply
				})
			}
			q := &wire.OwnerRequest{Relay: c.relay, Ask: &wire.OwnerRequest_Op{Op: put(1)}}
			if got := routerOf(nodes[0], 1, 2).Handle(t.Context(), q); got.GetOutcome() != c.want || got.GetHint() != c.hint {
				t.Errorf("%s: got %v, want %v with hint %q", name, got, c.want, c.hint)
			}
		})
	}
}

// A relayed request that fails does not lead the relay's own calls away from the owner. The next
// relayed request tries another node, unless the owner has served a call since.
func TestRouter_Relay_KeepsOwnTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		self, id := stub.Start(t, 1)[0], stub.ID
		abandoned, cancel := context.WithCancel(t.Context())
		cancel()
		for name, hint := range map[string]string{"NoAnswer": "", "NotServingYet": id(1), "Redirected": id(2)} {
			r := routerOf(self, 1, 2, 3)
			relay := func(served bool) string {
				return r.relay(abandoned, func(string) (bool, string) { return served, hint })
			}
			relay(false)
			if got := r.Likely(); got != id(1) {
				t.Errorf("%s: own calls go to %s, want node 1", name, got)
			}
			r.Served(id(1), false, "")
			got := [...]string{relay(false), relay(true), r.Likely()}
			if want := [...]string{id(1), id(2), id(2)}; got != want {
				t.Errorf("%s: got the targets %v, want %v", name, got, want)
			}
		}
	})
}

// A node without a replica relays calls only while no replica answers.
func TestRouter_SearchRoute(t *testing.T) {
	done := outcome(wire.Outcome_DONE)
	for name, c := range map[string]struct {
		replica, other *wire.OwnerReply
		before, want   string
	}{
		"ReplicaSilent":       {nil, done, "", stub.ID(2)},
		"RelayReachesNoOwner": {nil, notOwner(""), "", ""},
		"ReplicaIsBack":       {notOwner(""), done, stub.ID(2), ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := stub.Start(t, 3)
			nodes[1].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply { return c.replica })
			nodes[2].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply { return c.other })
			r := routerOf(nodes[0], 1)
			r.setFallback(c.before)
			r.searchRoute()
			if got := r.Detour(); got != c.want {
				t.Errorf("%s: got the relay %q, want %q", name, got, c.want)
			}
		})
	}
}

// Only operations that are small, and whose results are small, share a request.
func TestBatchable(t *testing.T) {
	for op, want := range map[*fsmpb.Op]bool{
		put(1):                 true,
		put(maxBatchedOpBytes): false,
		{Kind: &fsmpb.Op_Lock{Lock: &fsmpb.Lock{}}}:                     true,
		{Kind: &fsmpb.Op_Lock{Lock: &fsmpb.Lock{Kind: fsmpb.Lock_JOB}}}: false,
		{Kind: &fsmpb.Op_CompareAndSwap{}}:                              false,
		{Kind: &fsmpb.Op_Txn{}}:                                         false,
		nil:                                                             false,
	} {
		if got := batchable(op); got != want {
			t.Errorf("%.60v: got %v, want %v", op, got, want)
		}
	}
}

// A slow node relays calls only if the likely owner does not answer.
func TestRouter_Target_SlowRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stub.Start(t, 3)
		if err := nodes[2].Peers.Gossip.Update(func(r *membership.Record) { r.Unfit = uint8(fitness.Network) }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for answered, want := range map[bool]string{true: stub.ID(1), false: stub.ID(2)} {
			r := routerOf(nodes[0], 1, 2)
			r.Missed(stub.ID(1), false, answered)
			if got, _ := r.target(); got != want {
				t.Errorf("answered %v: got target %s, want %s", answered, got, want)
			}
		}
	})
}
