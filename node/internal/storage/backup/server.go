package backup

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// maxCursors is how many cursors a node keeps open. A backup uses one at a time.
	maxCursors = 32
	// cursorTimeout is how long a cursor of another node may go unread. That node may have died,
	// and the snapshot keeps the disk from reclaiming space.
	cursorTimeout = 10 * time.Minute
)

// A Server lets backups read this node's replicas. It is safe for concurrent use.
type Server struct {
	rt    *base.Runtime
	store *disk.Store

	mu     sync.Mutex // guards the fields below
	parked map[uint64]parked
	closed bool
}

// parked is a cursor between two requests. A request takes the cursor out of the map, so only one
// goroutine uses it at a time.
type parked struct {
	*cursor
	timeout *time.Timer // nil for this node's own backups
}

// NewServer returns the server of a node. Call Run.
func NewServer(rt *base.Runtime, store *disk.Store) *Server {
	return &Server{rt: rt, store: store, parked: map[uint64]parked{}}
}

// Run waits until ctx ends and then closes all cursors, so that a backup whose writer hangs cannot
// keep the database open.
func (s *Server) Run(ctx context.Context) {
	<-ctx.Done()
	s.mu.Lock()
	all := s.parked
	s.parked, s.closed = nil, true
	s.mu.Unlock()
	for _, p := range all {
		p.stop().close(ctx)
	}
}

// Handle answers a request for the given shard. The caller has entered the runtime's Calls. The
// reply's items are valid until the next request for the same cursor.
func (s *Server) Handle(ctx context.Context, local *shard.Local, q *wire.BackupRequest) (*wire.BackupReply, error) {
	remote := q.GetHeader().GetFrom() != s.rt.ID.Node
	if q.GetCursor() == 0 {
		return s.open(ctx, local, q, remote)
	}
	c := s.take(q.GetCursor())
	switch {
	case c == nil:
		return nil, errors.New("the replica has dropped the backup's snapshot, because it restarted or the writer paused for 10 minutes")
	case q.GetClose():
		c.close(ctx)
		return &wire.BackupReply{}, nil
	}
	items, last, err := c.next(ctx)
	if err != nil {
		c.close(ctx)
	} else if !last {
		err = s.park(ctx, q.GetCursor(), c, remote)
	}
	return &wire.BackupReply{Items: items, Last: last}, err
}

func (s *Server) open(ctx context.Context, local *shard.Local, q *wire.BackupRequest, remote bool) (*wire.BackupReply, error) {
	doubt := local.Doubt()
	if refused := shard.Doubt(q.GetRefusedDoubt()); refused != shard.NoDoubt && doubt >= refused { // Even describing the replica could fail the node.
		return &wire.BackupReply{Doubt: doubt.String(), DoubtLevel: uint32(doubt)}, nil
	}
	began := s.rt.Env.Date().UTC()
	snapshot, replica, err := local.Pin(ctx, q.GetStale())
	if err != nil {
		return nil, err
	}
	c := &cursor{guard: s.store.Guard, snapshot: snapshot}
	desc, err := c.describe(s.store.DB, int(local.ID), replica, raftlog.Entry{})
	desc.Node = s.rt.ID.Node
	if !q.GetStale() {
		desc.Time = began
	}
	reply := &wire.BackupReply{Cursor: rand.Uint64() | 1, Doubt: doubt.String()}
	if err == nil {
		reply.Copy, err = json.Marshal(desc)
	}
	if err != nil {
		c.close(ctx)
		return nil, err
	}
	return reply, s.park(ctx, reply.Cursor, c, remote)
}

// park keeps a cursor for its next request, or closes it and returns the reason.
func (s *Server) park(ctx context.Context, id uint64, c *cursor, remote bool) (err error) {
	s.mu.Lock()
	switch {
	case s.closed:
		err = base.ErrClosed
	case c.position == nil && len(s.parked) >= maxCursors:
		err = errors.New("too many backups are reading from the node")
	case remote:
		s.parked[id] = parked{c, time.AfterFunc(cursorTimeout, func() { s.expire(id) })}
	default:
		s.parked[id] = parked{cursor: c}
	}
	s.mu.Unlock()
	if err != nil {
		c.close(ctx)
	}
	return err
}

func (s *Server) expire(id uint64) {
	if !s.rt.Calls.Enter() {
		return // Run has closed the cursor.
	}
	defer s.rt.Calls.Leave()
	if c := s.take(id); c != nil {
		c.close(s.rt.Ctx)
	}
}

// take returns the parked cursor with that ID, or nil.
func (s *Server) take(id uint64) *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.parked[id]
	delete(s.parked, id)
	return p.stop()
}

func (p parked) stop() *cursor {
	if p.timeout != nil {
		p.timeout.Stop()
	}
	return p.cursor
}
