package node

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

// flushTime is how long a shutdown waits for the system shard to store the node's last moves.
const flushTime = 500 * time.Millisecond

// flushMoves stores what would be lost with the process. It takes at most a tenth of the time left in ctx.
func (n *Node) flushMoves(ctx context.Context) {
	wait := n.rt.Allow(flushTime)
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/10)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	n.moves.Flush(ctx)
}

// markShutdown lets the node's next process tell this stop from a crash.
func (n *Node) markShutdown() {
	if err := n.dir.MarkShutdown(); err != nil {
		n.rt.Log.Debug("cannot note the shutdown in the directory", "err", err)
	}
}

// moveStore implements moves.SystemShard.
type moveStore struct{ n *Node }

func (s moveStore) Commit(ctx context.Context, txn *fsmpb.Txn) (*fsmpb.Result, error) {
	const what = "store moves"
	ctx, cancel := s.n.rt.WithDefaultTimeout(ctx)
	defer cancel()
	result, err := s.n.shardParts(0).router.Commit(ctx, what, &fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: txn}})
	return base.CheckResult(what, result, err)
}

func (s moveStore) List(ctx context.Context, prefix string, keysOnly bool) (all []*fsmpb.Record, _ error) {
	l, err := s.n.systemShard().List(ctx, prefix, &ListOptions{KeysOnly: keysOnly})
	if err != nil {
		return nil, err
	}
	for r, err := range l.All() {
		if err != nil {
			return nil, err
		}
		all = append(all, &fsmpb.Record{Key: []byte(r.Key), Value: r.Value, Mod: uint64(r.Mod)})
	}
	return all, nil
}

func (s moveStore) OlderThan(age time.Duration) Revision {
	o := s.n.shardParts(0).local.Owned()
	if o == nil {
		return 0
	}
	return o.Machine().Timeline().OlderThan(age)
}
