package owner

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// forever keeps the node from applying its RequestTimeout to a commit.
const forever = 100 * 365 * 24 * time.Hour

// A coordinator decides the writes of a keyspace. It stops when its ownership ends, or when it no
// longer knows what the shard stores.
type coordinator struct {
	keyspace  *store.Keyspace
	ownership node.Ownership
	guarded   *node.Shard
	leases    *leaseTable
	// A request latches its leases first, and then its keys.
	leaseLatches, keyLatches latchQueue

	ctx     context.Context // ends when the coordinator stops
	stop    context.CancelCauseFunc
	loaded  chan struct{} // closed when requests may begin, or the coordinator has stopped
	indexed chan struct{} // closed when the keys of all leases are known, or it has stopped
	tasks   sync.WaitGroup

	mu      sync.Mutex // orders new commits and the end of run
	commits sync.WaitGroup
}

func newCoordinator(ctx context.Context, k *store.Keyspace, o node.Ownership) *coordinator {
	c := &coordinator{
		keyspace: k, ownership: o, guarded: k.Shard.Guarded(o), leases: newLeaseTable(),
		loaded: make(chan struct{}), indexed: make(chan struct{}),
	}
	ctx, release := context.WithTimeout(ctx, forever)
	c.ctx, c.stop = context.WithCancelCause(ctx)
	context.AfterFunc(c.ctx, release)
	return c
}

// run returns the reason why the coordinator has stopped, once it can send no more commits.
func (c *coordinator) run() error {
	c.tasks.Go(func() { // Stops with the coordinator.
		c.stopOn(c.load())
		close(c.loaded)
		c.stopOn(c.indexLeases())
		close(c.indexed)
		c.expireLeases()
	})
	// The ownership's Done fires when a handover begins, but running requests may still finish.
	_ = await(c.ctx, c.ownership.Done()) // The loop checks the context.
	for sleep(c.ctx, retryPause) {
		c.stopOn(c.ownership.Check())
	}
	c.tasks.Wait()
	c.mu.Lock()
	cause := context.Cause(c.ctx) // From here on, beginCommit sees it too.
	c.mu.Unlock()
	c.commits.Wait()
	return cause
}

func (c *coordinator) stopOn(err error) {
	if err != nil {
		c.stop(err)
	}
}

// check returns nil if no other coordinator can have started yet.
func (c *coordinator) check() error {
	if c.ctx.Err() != nil || c.ownership.Check() != nil {
		return node.ErrLost
	}
	return nil
}

// load begins with a commit, which gives a new shard its first revision. The commit also queues
// behind any write that an earlier coordinator of the same ownership has left undecided.
func (c *coordinator) load() error {
	k := c.keyspace
	_, err := c.guarded.Txn(c.ctx, node.Txn{
		If:   []node.Cond{node.KeyAbsent(k.Compacted)},
		Then: []node.Op{store.PutNumber(k.Compacted, store.NeverCompacted)},
	})
	if err != nil {
		return err
	}
	if err := c.eachRecord(k.Leases, c.loadLease); err != nil {
		return err
	}
	return c.eachRecord(k.Deletions, c.resumeDeletion)
}

// eachRecord visits the records with a prefix. Each page shows the revision that is current then, so
// a long scan does not depend on the history.
func (c *coordinator) eachRecord(prefix string, visit func(node.Record) error) error {
	o := node.ListOptions{Limit: 1000}
	for visited := o.Limit; visited == o.Limit; {
		listing, err := c.keyspace.Shard.List(c.ctx, prefix, &o)
		if err != nil {
			return err
		}
		visited = 0
		for r, err := range listing.All() {
			if err != nil {
				return err
			}
			if err := visit(r); err != nil {
				return fmt.Errorf("load %q: %w", r.Key, err)
			}
			o.From = r.Key + "\x00"
			visited++
		}
	}
	return nil
}

// commit applies operations whose keys the caller has latched, and returns their revision.
func (c *coordinator) commit(ops ...node.Op) (int64, error) {
	if err := c.beginCommit(); err != nil {
		return 0, err
	}
	defer c.commits.Done()
	revision, err := c.write(ops)
	if errors.Is(err, node.ErrUnknown) {
		c.stop(err)
	}
	if err != nil {
		return 0, err
	}
	for _, op := range ops {
		if strings.HasPrefix(op.Key, c.keyspace.Keys) {
			c.leases.attach(op.Key, store.LeaseOf(op.Value))
		}
	}
	return int64(revision), nil
}

// write avoids a transaction for a single put, which every replica then applies faster.
func (c *coordinator) write(ops []node.Op) (node.Revision, error) {
	if len(ops) == 1 && ops[0].Kind == node.OpPut {
		return c.guarded.Put(c.ctx, ops[0].Key, ops[0].Value, nil)
	}
	result, err := c.guarded.Txn(c.ctx, node.Txn{Then: ops})
	return result.Revision, err
}

func (c *coordinator) beginCommit() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return node.ErrLost
	}
	c.commits.Add(1)
	return nil
}

// header returns the current revision. It also confirms what the caller has read from the lease table.
func (c *coordinator) header(ctx context.Context, _ *emptypb.Empty) (*pb.ResponseHeader, error) {
	revision, err := c.keyspace.Snapshot().Revision(ctx)
	if err != nil {
		return nil, err
	}
	return store.Header(revision), c.check()
}
