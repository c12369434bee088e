package node

import (
	"context"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
)

// The methods in this file implement env.ClientInspector.

func (i inspector) Sessions() []env.Session {
	r := i.n.renewer
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]env.Session, 0, len(r.sessions))
	for s := range r.sessions {
		x := env.Session{Shard: int(s.g.id), Token: uint64(s.id()), TTL: s.ttl, Trusted: s.hold.check() == nil}
		s.mu.Lock() // after the check: a renewal that comes between the two makes the session younger
		x.Renewed = s.renewed
		s.mu.Unlock()
		all = append(all, x)
	}
	return all
}

func (i inspector) SessionContexts(shard int) int {
	m := &i.n.group(shard).sessions
	m.mu.Lock()
	s := m.current
	m.mu.Unlock()
	if s == nil {
		return 0
	}
	s.hold.mu.Lock()
	defer s.hold.mu.Unlock()
	return len(s.hold.ctxs)
}

func (i inspector) SessionGrants(shard int) int {
	m := &i.n.group(shard).sessions
	m.mu.Lock()
	s := m.current
	m.mu.Unlock()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.holds)
}

func (i inspector) ExhaustSequence(shard int) error {
	x, err := i.n.group(shard).sessions.get(i.n.life.ctx)
	for range maxOpen - 1 {
		var seq uint64
		if err == nil {
			seq, _, err = x.seqs.begin(i.n.life.ctx)
		}
		if err != nil {
			return err
		}
		x.seqs.finish(seq)
	}
	return nil
}

func (i inspector) BackgroundReleases() (count int64) {
	for _, g := range i.n.cluster.Load().groups {
		count += g.returns.Load()
	}
	return count
}

func (i inspector) BlockRelease(run any) (free func()) {
	r := run.(*Run)
	_ = r.turn.take(context.Background())
	return r.turn.leave
}

func (i inspector) WatchedPrefixes(shard int) int {
	f := &i.n.group(shard).feed
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.m) + len(f.lengths)
}

func (i inspector) PutUnknownField(ctx context.Context, shard int) error {
	put := &fsmpb.Put{Key: []byte("k")}
	put.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	res, err := i.n.group(shard).call(ctx, "put", &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: put}})
	_, err = checked("put", res, err)
	return err
}

func (i inspector) SystemShard() any { return i.n.system() }
