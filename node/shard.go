package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A Shard is a handle to one shard, or a view of one. It is cheap, immutable and safe for
// concurrent use. It works on every node, regardless of which node owns the shard.
type Shard struct {
	n      *Node
	id     int      // 0 if the shard is selected by key
	system bool     // the system shard, to which only the library has a handle
	key    string   // resolved once the number of shards is known
	in     *session // the view's session; nil means the implicit one
	guards []*fsmpb.Guard
	guard  uint64        // the shard that the guards belong to
	of     string        // UUID of the guards' cluster; "" without guards
	stale  time.Duration // how stale the view's reads may be
	err    error         // if set, every call on the view fails with it
}

// Shard returns the shard that key belongs to. The mapping is the same on all nodes and never
// changes. Shard cannot fail; any problem is reported by calls on the result.
//
// The key only selects the shard. Many keys map to one shard, and they all share its lock, job and
// election names and its record keys. So include the key in those names:
//
//	n.Shard(customer).Lock(ctx, "invoice/"+customer, nil)
//
// The same name in another shard is a different lock, and both can be held at once, so always reach
// a lock through the same key. [Shard.List], [Shard.Watch] and similar calls see only one shard.
func (n *Node) Shard(key string) *Shard { return &Shard{n: n, key: key} }

// ShardAt returns the shard with the given number, from 1 to [Config.Shards]. If the number is out
// of range, every call on the result fails with [ErrInvalid].
func (n *Node) ShardAt(id int) *Shard {
	if g := n.group(id); g != nil && id > 0 {
		return &g.shard
	}
	s := &Shard{n: n, id: id}
	if id < 1 || id > maxShards {
		s.err = fmt.Errorf("%w: shard %d: give 1 to the cluster's number of shards", ErrInvalid, id)
	}
	return s
}

// Shards returns an iterator over the shards in order of their numbers. It yields nothing until the
// node belongs to a cluster; see [Node.Ready].
func (n *Node) Shards() func(yield func(*Shard) bool) {
	return func(yield func(*Shard) bool) {
		cl := n.cluster.Load()
		if cl == nil {
			return
		}
		for _, g := range cl.groups[1:] {
			if !yield(&g.shard) {
				return
			}
		}
	}
}

// ID returns the shard's number, from 1 to [Config.Shards]. For a shard selected by key, it returns
// 0 until the node knows the number of shards.
func (s *Shard) ID() int {
	if s.id != 0 || s.system {
		return s.id
	}
	if cl := s.n.cluster.Load(); cl != nil {
		return shardOf(s.key, cl.shards())
	}
	return 0
}

// Owned returns this node's ownership of the shard, if the node has a valid one now. It does not
// contact other nodes.
//
// Unlike with [Node.Own], a handover does not wait for work done under this ownership. That
// includes the handover in [Node.Shutdown].
func (s *Shard) Owned() (Ownership, bool) {
	g := s.n.group(s.ID())
	if s.err != nil || g == nil || g.here() == nil {
		return Ownership{}, false
	}
	o := g.here().own.Load()
	if o == nil || o.hold.strict() != nil {
		return Ownership{}, false
	}
	return Ownership{o: o}, true
}

// Guarded returns a view whose writes are fenced by h, which must be a hold in this shard. A write
// through the view is applied only while the grant of h is current. Otherwise it fails with
// [ErrFenced] and changes nothing. The state machine checks the guard when it applies the write, so
// no pause or delay can bypass it.
//
// Anything acquired through the view stays guarded: Proclaim, Transfer and the recording of a run's
// result are fenced too. The exception is a result that [Shard.RunOnce] goes on to record in the
// background. Releasing is never fenced.
//
// Views can be combined. If h cannot serve as a guard, every call on the view fails with
// [ErrInvalid]. If h belongs to another cluster, every call fails with [ErrForeignCluster], because
// tokens of different clusters are not comparable.
func (s *Shard) Guarded(h Hold) *Shard {
	v := *s
	pb, g, err := guardOf(h)
	if err != nil {
		v.err = errors.Join(s.err, err)
		return &v
	}
	v.guards = append(slices.Clone(s.guards), pb)
	of := g.n.cluster.Load().plan.GetCluster()
	switch {
	case v.n.otherCluster(of):
		v.err = errors.Join(s.err, fmt.Errorf("%w: guard of cluster %s", ErrForeignCluster, of))
	case s.of != "" && s.of != of:
		v.err = errors.Join(s.err, fmt.Errorf("%w: guards of the clusters %s and %s", ErrForeignCluster, s.of, of))
	case v.ID() != 0 && int(g.id) != v.ID():
		v.err = errors.Join(s.err, fmt.Errorf("%w: guard of shard %d used in shard %d", ErrInvalid, g.id, v.ID()))
	case len(s.guards) > 0 && s.guard != g.id:
		v.err = errors.Join(s.err, fmt.Errorf("%w: guards of the shards %d and %d", ErrInvalid, s.guard, g.id))
	}
	v.guard, v.of = g.id, of
	return &v
}

// In returns a view that attaches everything acquired or written through it to x, which must be a
// session of this node with this shard. If In is applied more than once, the last session counts.
// [LockOptions.TTL] must be zero in calls on the view.
//
// If x is a zero session or belongs to another node, every call fails with [ErrInvalid]. After x
// has ended, every call that writes fails with [ErrLost], including calls that are already waiting.
func (s *Shard) In(x *Session) *Shard {
	v := *s
	switch {
	case x == nil || x.s == nil:
		v.err = errors.Join(s.err, fmt.Errorf("%w: a zero session", ErrInvalid))
	case x.s.g.n != s.n:
		v.err = errors.Join(s.err, fmt.Errorf("%w: session of node %q used at node %q", ErrInvalid, x.s.g.n.c.Name, s.n.c.Name))
	case v.ID() != 0 && v.ID() != int(x.s.g.id):
		v.err = errors.Join(s.err, fmt.Errorf("%w: session of shard %d used in shard %d", ErrInvalid, x.s.g.id, v.ID()))
	default:
		v.in = x.s
	}
	return &v
}

// session returns the session that the view's calls use, and whether it is the implicit one, which
// may be replaced after it ends.
func (s *Shard) session(ctx context.Context, g *group) (x *session, implicit bool, err error) {
	if s.in != nil {
		if !s.in.good() {
			return nil, false, s.n.sessionEnded()
		}
		return s.in, false, nil
	}
	x, err = g.sessions.get(ctx)
	return x, true, err
}

// otherCluster reports whether the node belongs to a cluster other than the given one.
func (n *Node) otherCluster(of string) bool {
	cl := n.cluster.Load()
	return cl != nil && cl.plan.GetCluster() != of
}

// guardOf returns the guard for a hold, and the shard that the hold belongs to.
func guardOf(h Hold) (pb *fsmpb.Guard, g *group, err error) {
	var held *grant
	switch x := h.(type) {
	case *Lock:
		if x != nil {
			held = x.grant
		}
	case *Permit:
		if x != nil {
			held = x.grant
		}
	case *Leadership:
		if x != nil {
			held = x.grant
		}
	case *Run:
		if x != nil {
			held = x.grant
		}
	case *Session:
		if x != nil && x.s != nil {
			return &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: uint64(x.Token())}, x.s.g, nil
		}
	case Ownership:
		if x.o != nil {
			return &fsmpb.Guard{Kind: fsmpb.Guard_OWNERSHIP, Token: uint64(x.Token())}, x.o.l.g, nil
		}
	}
	if held != nil {
		return held.guard(), held.s.g, nil
	}
	return nil, nil, fmt.Errorf("%w: guard of type %T has no grant", ErrInvalid, h)
}

// group waits until the node belongs to a cluster, validates the view, and returns the shard's
// state.
func (s *Shard) group(ctx context.Context) (*group, error) {
	if s.err != nil {
		return nil, s.err
	}
	cl, err := s.n.waitCluster(ctx)
	if err != nil {
		return nil, err
	}
	id := s.ID()
	switch of := cl.plan.GetCluster(); {
	case id > cl.shards():
		return nil, fmt.Errorf("%w: shard %d: the cluster has 1 to %d", ErrInvalid, id, cl.shards())
	case s.of != "" && s.of != of: // The node belonged to no cluster when the view was made.
		return nil, fmt.Errorf("%w: guard of cluster %s used in cluster %s", ErrForeignCluster, s.of, of)
	case len(s.guards) > 0 && int(s.guard) != id:
		// The shard's number was unknown when the view was made.
		return nil, fmt.Errorf("%w: guard of shard %d used in shard %d", ErrInvalid, s.guard, id)
	case s.in != nil && s.in.g != cl.groups[id]:
		return nil, fmt.Errorf("%w: session of shard %d used in shard %d", ErrInvalid, s.in.g.id, id)
	}
	return cl.groups[id], nil
}

// group returns the state of the given shard. It returns nil if the node belongs to no cluster yet
// or there is no such shard.
func (n *Node) group(id int) *group {
	cl := n.cluster.Load()
	if cl == nil || id < 0 || id >= len(cl.groups) {
		return nil
	}
	return cl.groups[id]
}

// waitCluster waits until the node belongs to a cluster.
func (n *Node) waitCluster(ctx context.Context) (*cluster, error) {
	select {
	case <-n.founded:
		return n.cluster.Load(), nil
	default:
	}
	select {
	case <-n.founded:
		return n.cluster.Load(), nil
	case <-ctx.Done():
		return nil, gaveUp(ctx, "wait for a cluster", false)
	}
}

// write commits op under the view's session. If the implicit session ends before op is applied, it
// retries with a new session.
func (s *Shard) write(ctx context.Context, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	ctx, end, err := s.n.begin(ctx, true)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	defer end()
	g, err := s.group(ctx)
	if err != nil {
		return nil, err
	}
	ephemeral := writesEphemeral(op)
	for {
		x, implicit, err := s.session(ctx, g)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		// Shutdown has already ended the sessions, and nothing would end this one.
		if ephemeral && s.n.life.retired.Load() {
			return nil, fmt.Errorf("%s: %w", what, ErrClosed)
		}
		xctx := ctx
		if !implicit || ephemeral {
			// Stop when the session is lost. It may stay in the log for a while, and its expiry
			// deletes what was written under it.
			xctx = x.hold.during(ctx)
		}
		res, err := x.call(xctx, what, s.guards, op)
		// The session ended first, and nothing was applied.
		lost := ctx.Err() == nil && xctx.Err() != nil && errors.Is(err, ErrNoQuorum)
		if errors.Is(err, errNoSession) || lost {
			if implicit {
				continue
			}
			return nil, fmt.Errorf("%s: %w", what, s.n.sessionEnded())
		}
		return checked(what, res, err)
	}
}

// writesEphemeral reports whether op writes a record that is deleted with its session.
func writesEphemeral(op *fsmpb.Op) bool {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put:
		return k.Put.GetEphemeral()
	case *fsmpb.Op_CompareAndSwap:
		return k.CompareAndSwap.GetEphemeral()
	case *fsmpb.Op_Txn:
		ephemeral := func(o *fsmpb.TxnOp) bool { return o.GetPut().GetEphemeral() }
		return slices.ContainsFunc(k.Txn.GetThen(), ephemeral) || slices.ContainsFunc(k.Txn.GetElse(), ephemeral)
	}
	return false
}

// call commits op under the session. If the cluster no longer knows the session, it ends the
// session locally.
func (s *session) call(ctx context.Context, what string, guards []*fsmpb.Guard, op *fsmpb.Op) (*fsmpb.Result, error) {
	begin := s.seqs.begin
	if c := op.GetCancelLock(); c != nil {
		begin = func(ctx context.Context) (seq, low uint64, err error) { return s.seqs.beginCancel(ctx, c.GetSeq()) }
	}
	seq, low, err := begin(ctx)
	switch {
	case errors.Is(err, errNoSession):
		return nil, err
	case err != nil:
		return nil, s.g.gaveUp(ctx, what, false)
	}
	defer s.seqs.finish(seq)
	// Send a copy of op, because the owner may still be encoding the operation of an earlier,
	// abandoned call.
	res, err := s.g.call(ctx, what, &fsmpb.Op{Session: uint64(s.id()), Seq: seq, Low: low, Guards: guards, Kind: op.Kind})
	if errors.Is(err, errNoSession) {
		s.end(ErrLost)
	}
	return res, err
}

// checked converts the failure statuses that are common to all writes into errors.
func checked(what string, res *fsmpb.Result, err error) (*fsmpb.Result, error) {
	if err != nil {
		return nil, err
	}
	switch res.GetStatus() {
	case fsmpb.Result_FENCED:
		return nil, fmt.Errorf("%s: %w", what, ErrFenced)
	case fsmpb.Result_INVALID:
		return nil, fmt.Errorf("%s: %w: %s", what, ErrInvalid, res.GetReason())
	case fsmpb.Result_CONFLICT:
		return nil, fmt.Errorf("%s: %w: it is at revision %d", what, ErrConflict, res.GetRecord().GetMod())
	}
	return res, nil
}
