package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxAttempts is how often a backup starts on one shard, if its source fails each time.
const maxAttempts = 3

// A doubtError means that a replica was not opened because the checks for damage have a finding about it.
type doubtError struct {
	node, reason string
	level        shard.Doubt
}

func (e *doubtError) Error() string {
	return fmt.Sprintf("node %s: the replica is in doubt: %s", e.node, e.reason)
}

// lesserDoubt returns err if it is a lesser doubt than least, which may be nil. Otherwise it returns least.
func lesserDoubt(least *doubtError, err error) *doubtError {
	if doubt, ok := errors.AsType[*doubtError](err); ok && (least == nil || doubt.level < least.level) {
		return doubt
	}
	return least
}

// A Taker takes one backup of a running cluster.
type Taker struct {
	Runtime  *base.Runtime
	Peers    *peer.Client
	Server   *Server
	Shards   []*shard.Local // the system shard first
	Header   Header         // its Source is Live or Stale
	Progress func(Progress) // may be nil
	// Copied, if set, runs after the last copy. An error leaves the backup incomplete.
	Copied func(context.Context) error

	silent map[string]bool // nodes that did not answer in time
}

// Take writes the backup to w. ctx must end when the node stops.
func (t *Taker) Take(ctx context.Context, w io.Writer) (*Info, error) {
	t.silent = map[string]bool{}
	out, err := newWriter(w, t.Header, t.Progress)
	if err != nil {
		return nil, err
	}
	for _, local := range t.Shards[1:] {
		switch err := t.copyShard(ctx, out, local); {
		case err == nil:
		case t.Header.Source == Live || out.err(ctx) != nil:
			return nil, fmt.Errorf("shard %d: %w", local.ID, err)
		default:
			out.warn("shard %d is missing: %v", local.ID, err)
		}
		out.meter.finishShard()
	}
	if len(out.info.Copies) == 0 {
		return nil, fmt.Errorf("%w: no replica of any shard can be read: %s", base.ErrNoQuorum, out.info.Warnings[0])
	}
	if t.Copied != nil {
		if err := t.Copied(ctx); err != nil {
			return nil, err
		}
	}
	return out.finish()
}

func (t *Taker) copyShard(ctx context.Context, out *writer, local *shard.Local) error {
	open := t.openCurrent
	if t.Header.Source == Stale {
		open = t.openNewest
	}
	doubt := "" // explains a failure, because reading a damaged replica may have stopped its node
	for attempt := 1; ; attempt++ {
		accepted := shard.NoDoubt
		r, err := open(ctx, local, accepted)
		for least := lesserDoubt(nil, err); least != nil && least.level > accepted; least = lesserDoubt(nil, err) {
			accepted, doubt = least.level, fmt.Sprintf(" (%v)", least)
			r, err = open(ctx, local, accepted)
		}
		if err != nil {
			return fmt.Errorf("%w%s", err, doubt)
		}
		err = out.copy(ctx, r.Copy, r)
		if err == nil && r.doubt != "" {
			out.warn("shard %d may be wrong: no healthy replica answered, so it was read from node %s, although %s", local.ID, t.Peers.Label(r.node), r.doubt)
		}
		if err != nil && ctx.Err() != nil {
			return syncx.Cause(ctx)
		}
		if err == nil || out.err(ctx) != nil {
			return err
		}
		if attempt == maxAttempts {
			return fmt.Errorf("%w: %d attempts failed, the last on node %s: %w%s", base.ErrNoQuorum, attempt, r.node, err, doubt)
		}
	}
}

// openCurrent opens a replica that has all acknowledged writes. It tries for RequestTimeout, unless
// all running replicas have more than the accepted doubt. If it has passed any over, it returns the least doubt.
func (t *Taker) openCurrent(ctx context.Context, local *shard.Local, accepted shard.Doubt) (*replicaReader, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Runtime.Timing().Request)
	defer cancel()
	var doubt *doubtError
	for pause := base.FirstPause; ; pause = syncx.Backoff(pause, base.FirstPause, base.MaxPause) {
		var errs []error
		mayAnswer := false
		for _, node := range t.sources(local) {
			r, err := t.open(ctx, local, node, accepted)
			if err == nil {
				return r, nil
			}
			doubt = lesserDoubt(doubt, err)
			if _, refused := errors.AsType[*doubtError](err); !refused {
				errs = append(errs, err)
				mayAnswer = mayAnswer || t.isUp(node)
			}
		}
		if doubt != nil && !mayAnswer {
			return nil, doubt
		}
		if !syncx.Sleep(ctx, pause) {
			if doubt != nil {
				return nil, doubt
			}
			// The replicas' errors are only text, because they may say ErrClosed of another node.
			return nil, fmt.Errorf("%w: %v", base.ContextError(ctx, "find a current replica", false), errors.Join(errs...))
		}
	}
}

// openNewest opens the most advanced replica that answers. If it opens none and has passed any over, it
// returns the least doubt.
func (t *Taker) openNewest(ctx context.Context, local *shard.Local, accepted shard.Doubt) (newest *replicaReader, err error) {
	var doubt *doubtError
	for _, node := range t.sources(local) {
		// Waiting for a dead node again for every shard could take a long time.
		if t.silent[node] && (newest != nil || !t.Peers.Alive(node)) {
			err = errors.Join(err, fmt.Errorf("node %s does not answer", node))
			continue
		}
		switch r, failed := t.open(ctx, local, node, accepted); {
		case failed != nil:
			err = errors.Join(err, failed)
			doubt = lesserDoubt(doubt, failed)
		case newest == nil:
			newest = r
		case r.newerThan(&newest.Copy):
			newest.close(ctx)
			newest = r
		default:
			r.close(ctx)
		}
	}
	if newest != nil {
		return newest, nil
	}
	if doubt != nil {
		return nil, doubt
	}
	return nil, errors.Join(syncx.Cause(ctx), err)
}

// sources returns the nodes that may have a replica of the shard: this node first, and nodes that
// seem to be down last. Nodes with problems come in between, because their copies may be damaged.
func (t *Taker) sources(local *shard.Local) []string {
	var first, troubled, last []string
	self := t.Runtime.ID.Node
	if local.Replica() != nil {
		first = append(first, self)
	}
	for _, r := range local.Present() {
		node := r.GetNode()
		switch m, _ := t.Peers.Gossip.Member(node); {
		case node == self:
		case !peer.Healthy(m) || t.silent[node]:
			last = append(last, node)
		case m.HasProblems:
			troubled = append(troubled, node)
		default:
			first = append(first, node)
		}
	}
	all := slices.Concat(first, troubled, last)
	if len(all) == 0 {
		return []string{self} // It explains that it has no replica.
	}
	return all
}

func (t *Taker) isUp(node string) bool {
	m, known := t.Peers.Gossip.Member(node)
	return known && peer.Up(m)
}

func (t *Taker) open(ctx context.Context, local *shard.Local, node string, accepted shard.Doubt) (*replicaReader, error) {
	r := &replicaReader{t: t, local: local, node: node}
	limit := t.Runtime.Timing().Election + t.Runtime.AttemptTimeout()
	reply, err := r.call(ctx, limit, &wire.BackupRequest{Stale: t.Header.Source == Stale, RefusedDoubt: uint32(accepted + 1)})
	r.cursor, r.doubt = reply.GetCursor(), reply.GetDoubt()
	switch {
	case err != nil:
	case r.cursor == 0:
		return nil, &doubtError{node: node, reason: r.doubt, level: shard.Doubt(reply.GetDoubtLevel())}
	default:
		err = json.Unmarshal(reply.GetCopy(), &r.Copy)
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", node, err)
	}
	return r, nil
}

// A replicaReader is a source that reads a cursor on this node or another.
type replicaReader struct {
	Copy
	t      *Taker
	local  *shard.Local
	node   string
	cursor uint64
	doubt  string // why the replica may be damaged, or ""
}

func (r *replicaReader) next(ctx context.Context) (items []byte, last bool, err error) {
	reply, err := r.call(ctx, r.t.Runtime.Timing().Request, &wire.BackupRequest{Cursor: r.cursor})
	return reply.GetItems(), reply.GetLast(), err
}

// close frees the cursor even if ctx has ended. If that fails, the cursor times out.
func (r *replicaReader) close(ctx context.Context) {
	_, _ = r.call(context.WithoutCancel(ctx), r.t.Runtime.Timing().Election, &wire.BackupRequest{Cursor: r.cursor, Close: true})
}

// call sends one request. Only the request counts as a call in progress, so closing the node never
// waits for the backup's writer.
func (r *replicaReader) call(ctx context.Context, limit time.Duration, q *wire.BackupRequest) (*wire.BackupReply, error) {
	rt := r.t.Runtime
	if !rt.Calls.Enter() {
		return nil, rt.ClosedErr()
	}
	defer rt.Calls.Leave()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	q.Header, q.Shard = r.t.Peers.Header(), uint32(r.local.ID)
	if r.node == rt.ID.Node {
		return r.t.Server.Handle(ctx, r.local, q)
	}
	reply := &wire.BackupReply{}
	err := r.t.Peers.Call(ctx, r.node, wire.MethodBackup, q, reply)
	r.t.silent[r.node] = err != nil && ctx.Err() != nil
	return reply, err
}
