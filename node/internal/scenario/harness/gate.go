package harness

import (
	"context"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A Gate intercepts one node's Raft proposals and reads for shard 1.
type Gate struct {
	mu      sync.Mutex // guards the fields below
	propose func(e *fsmpb.Entry, next func() error) error
	read    func(next func() error) error
}

// Propose implements env.RaftGate.
func (g *Gate) Propose(_ context.Context, shard uint64, entry []byte, next func() error) error {
	g.mu.Lock()
	f := g.propose
	g.mu.Unlock()
	if f == nil || shard != 1 {
		return next()
	}
	e := &fsmpb.Entry{}
	if err := proto.Unmarshal(entry, e); err != nil {
		return err
	}
	return f(e, next)
}

// Read implements env.RaftGate.
func (g *Gate) Read(_ context.Context, shard uint64, next func() error) error {
	g.mu.Lock()
	f := g.read
	g.mu.Unlock()
	if f == nil || shard != 1 {
		return next()
	}
	return f(next)
}

// OnPropose routes every later proposal through f. A nil f removes the hook.
func (g *Gate) OnPropose(f func(e *fsmpb.Entry, next func() error) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.propose = f
}

// OnRead routes every later read that confirms the lease through f. A nil f removes the hook.
func (g *Gate) OnRead(f func(next func() error) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.read = f
}

// A Breakpoint blocks proposals or reads until the test releases it.
type Breakpoint struct {
	once    sync.Once
	Arrived chan struct{} // closed by the first call of Block
	open    chan struct{}
	Entry   *fsmpb.Entry // set before Arrived is closed
}

// NewBreakpoint returns a Breakpoint that has not been released.
func NewBreakpoint() *Breakpoint {
	return &Breakpoint{Arrived: make(chan struct{}), open: make(chan struct{})}
}

// Block waits for Release. The first call records e and signals its arrival.
func (b *Breakpoint) Block(e *fsmpb.Entry) {
	b.once.Do(func() {
		b.Entry = e
		close(b.Arrived)
	})
	<-b.open
}

// Release unblocks all current and future calls of Block.
func (b *Breakpoint) Release() { close(b.open) }

// Await waits for the first call of Block.
func (b *Breakpoint) Await(t *testing.T, what string) {
	t.Helper()
	select {
	case <-b.Arrived:
	case <-time.After(30 * time.Second):
		t.Fatalf("no %s within 30 s", what)
	}
}

// WritesTo reports whether the entry changes the key.
func WritesTo(e *fsmpb.Entry, key string) bool {
	for _, op := range e.GetBatch().GetOps() {
		switch k := op.Kind.(type) {
		case *fsmpb.Op_Put:
			if string(k.Put.Key) == key {
				return true
			}
		case *fsmpb.Op_CompareAndSwap:
			if string(k.CompareAndSwap.Key) == key {
				return true
			}
		case *fsmpb.Op_Add:
			if string(k.Add.Key) == key {
				return true
			}
		case *fsmpb.Op_Txn:
			if len(k.Txn.Then) > 0 && string(k.Txn.Then[0].GetPut().GetKey()) == key {
				return true
			}
		}
	}
	return false
}
