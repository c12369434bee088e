package overload

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
)

const (
	shards         = 16
	hotShard       = 1
	bystanderShard = shards // no load with a choice of shards uses it
	listedRecords  = 5000
	// handlerWork is how long a handler computes. With empty handlers, merely starting five times the peak
	// takes most of the processors.
	handlerWork = 200 * time.Microsecond
)

// An operation is one call of a load.
type operation func(ctx context.Context) error

// A load is one kind of call.
type load struct {
	name     string
	portable bool // every system can run it
	burst    int  // if set, one process makes this many calls at once, instead of calls at a rate
	prepare  preparation
}

// A preparation runs once in each process. Its context lasts for as long as the process.
type preparation func(ctx context.Context, m *member) (operation, error)

func loads() []load {
	return []load{
		{name: "put", portable: true, prepare: puts(64)},
		{name: "put-16k", portable: true, prepare: puts(16 << 10)},
		{name: "locks", portable: true, prepare: simple(lockNewName)},
		{name: "hot-lock", portable: true, prepare: simple(lockOneName)},
		{name: "update", prepare: simple(update)},
		{name: "entity", prepare: entityCalls(1)},
		{name: "list", prepare: listings},
		{name: "burst-512k", burst: 2000, prepare: puts(512 << 10)},
		{name: "txn", prepare: simple(transact)},
		{name: "counter", prepare: simple(count)},
		{name: "semaphore", prepare: simple(takePermit)},
		{name: "jobs", prepare: simple(runJob)},
		{name: "entities", prepare: entityCalls(1000)},
		{name: "calls", prepare: calls(handlerWork)},
		{name: "routed", prepare: routedRequests(handlerWork)},
		{name: "calls-0", prepare: calls(0)},
		{name: "routed-0", prepare: routedRequests(0)},
	}
}

func simple(f func(context.Context, *member) error) preparation {
	return func(_ context.Context, m *member) (operation, error) {
		return func(ctx context.Context) error { return f(ctx, m) }, nil
	}
}

func randomShard() int       { return 1 + rand.N(bystanderShard-1) }
func randomKey(n int) string { return strconv.Itoa(rand.N(n)) }
func newName() string        { return strconv.FormatUint(rand.Uint64(), 36) }

func puts(size int) preparation {
	return func(_ context.Context, m *member) (operation, error) {
		const offsets = 4 << 20 // Different values keep a store from compressing them.
		noise := make([]byte, offsets+size)
		_, err := rand.NewChaCha8([32]byte{byte(m.index)}).Read(noise)
		return func(ctx context.Context) error {
			return m.Put(ctx, randomShard(), randomKey(64), noise[rand.N(offsets):][:size])
		}, err
	}
}

func lockNewName(ctx context.Context, m *member) error { return lock(ctx, m, randomShard(), newName()) }
func lockOneName(ctx context.Context, m *member) error { return lock(ctx, m, hotShard, "hot") }

func lock(ctx context.Context, m *member, shard int, name string) error {
	release, err := m.Lock(ctx, shard, name)
	if err != nil {
		return err
	}
	// In some systems, a release that expires leaves the lock held.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return release(ctx)
}

func update(ctx context.Context, m *member) error {
	_, err := m.node.ShardAt(hotShard).Update(ctx, "hot", func([]byte) ([]byte, error) { return []byte(newName()), nil })
	return err
}

func transact(ctx context.Context, m *member) error {
	transfer := []node.Op{node.AddOp("from/"+randomKey(64), -1), node.AddOp("to/"+randomKey(64), 1)}
	_, err := m.node.ShardAt(randomShard()).Txn(ctx, node.Txn{If: []node.Cond{node.KeyAbsent("frozen")}, Then: transfer})
	return err
}

func count(ctx context.Context, m *member) error {
	_, err := m.node.ShardAt(hotShard).Add(ctx, "hot", 1)
	return err
}

func takePermit(ctx context.Context, m *member) error {
	permit, err := m.node.ShardAt(hotShard).Semaphore(ctx, "hot", 4, nil)
	if err != nil {
		return err
	}
	return permit.Release(context.WithoutCancel(ctx))
}

func runJob(ctx context.Context, m *member) error {
	_, err := m.node.ShardAt(randomShard()).RunOnce(ctx, newName(), nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
	return err
}

func listings(ctx context.Context, m *member) (operation, error) {
	const writers = 50
	shard := m.node.ShardAt(hotShard)
	err := proc.Together(writers, func(w int) error {
		for i := w*nodes + m.index; i < listedRecords; i += writers * nodes {
			if _, err := shard.Put(ctx, "listed/"+strconv.Itoa(i), make([]byte, 64), nil); err != nil {
				return err
			}
		}
		return nil
	})
	return func(ctx context.Context) error {
		listing, err := shard.List(ctx, "listed/", nil)
		if err != nil {
			return err
		}
		for _, err := range listing.All() {
			if err != nil {
				return err
			}
		}
		return nil
	}, err
}

func entityCalls(keys int) preparation {
	return func(ctx context.Context, m *member) (operation, error) {
		kind, err := entity.Open[int](ctx, m.node, "counters", nil)
		if err != nil {
			return nil, err
		}
		add := entity.Define(kind, "add", func(_ context.Context, e *entity.Entity[int], n int) (int, error) {
			e.State += n
			return e.State, nil
		})
		m.serving.Go(func() { _ = kind.Serve(ctx) }) // Stops with ctx. If it fails, so do the calls.
		return func(ctx context.Context) error {
			_, err := add.Call(ctx, randomKey(keys), 1)
			return err
		}, nil
	}
}

func compute(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; {
		continue
	}
}

func calls(work time.Duration) preparation {
	return func(_ context.Context, m *member) (operation, error) {
		echo := call.Method[int, int]{Name: "echo"}
		_, err := echo.Handle(m.node, func(_ context.Context, _ string, n int) (int, error) {
			compute(work)
			return n, nil
		})
		return func(ctx context.Context) error {
			_, err := echo.Call(ctx, m.node, randomKey(1000), 1)
			return err
		}, err
	}
}

// routedRequests calls the relay's handler directly. A client's connection for each request would
// overload the generator first.
func routedRequests(work time.Duration) preparation {
	return func(ctx context.Context, m *member) (operation, error) {
		answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			compute(work)
			_, _ = io.WriteString(w, "ok")
		})
		relay := m.node.Forward(func(r *http.Request) string { return r.URL.Path[1:] }, nil, answer)
		server := &http.Server{Handler: relay}
		m.node.ConfigureServer(server)
		context.AfterFunc(ctx, func() { server.Close() })
		m.serving.Go(func() { _ = server.Serve(m.node.ForwardListener()) }) // Stops with ctx.
		requests := make([]http.Request, 1000)
		for i := range requests {
			requests[i] = http.Request{
				Method: http.MethodGet, URL: &url.URL{Path: "/" + strconv.Itoa(i)}, Header: http.Header{}, Body: http.NoBody,
				Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
			}
		}
		return func(ctx context.Context) error {
			response := &statusWriter{header: http.Header{}, status: http.StatusOK}
			relay.ServeHTTP(response, requests[rand.N(len(requests))].WithContext(ctx))
			switch response.status {
			case http.StatusOK:
				return nil
			case http.StatusServiceUnavailable:
				return node.ErrOverloaded
			case http.StatusBadGateway:
				return node.ErrUnknown
			}
			return fmt.Errorf("status %d", response.status)
		}, nil
	}
}

// A statusWriter discards a response except for its status. A recorder would cost more than a refusal.
type statusWriter struct {
	header http.Header
	status int
}

func (w *statusWriter) Header() http.Header         { return w.header }
func (w *statusWriter) WriteHeader(status int)      { w.status = status }
func (w *statusWriter) Write(b []byte) (int, error) { return len(b), nil }
