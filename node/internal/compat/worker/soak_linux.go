//go:build soak

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/fence"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/node/nodetest/probe"
)

// openNode opens a node with 5 ms syncs in a busy process. Frequent snapshots let the log reach its
// final size early.
func openNode(ctx context.Context, c node.Config) (*node.Node, error) {
	n, err := probe.Open(ctx, c, 500)
	if err != nil {
		return nil, err
	}
	n.SlowDisk(5 * time.Millisecond)
	runtime.GOMAXPROCS(2)
	for range 4 {
		go func() { // stops with the node
			for n.Err() == nil { // A raw system call occupies the scheduler as computing does, but uses no core.
				timeout := syscall.NsecToTimespec(int64(5 * time.Millisecond))
				_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, 0, 0, uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
			}
		}()
	}
	return n.Node, nil
}

// soak uses the public packages that only the soak needs. They would slow down the other builds.
type soak struct {
	registry *prometheus.Registry
	admin    *httptest.Server
	add      call.Method[int64, int64]
	pay      *entity.Operation[int, int]
}

// do executes an operation. "open-soak" must have finished before any other begins.
func (s *soak) do(ctx context.Context, n *node.Node, f *features, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "open-soak":
		return r, errors.Join(s.open(n), s.openPayers(ctx, n, f.banks[bank.InPool], q))
	case "call":
		_, err := s.add.Call(ctx, n, q.Key, 1)
		return r, err
	case "pay":
		return asJSON(s.pay.Call(ctx, q.Key, q.Count))
	case "discover":
		list, err := discovery.Watch(ctx, n, q.Key, nil)
		if err != nil {
			return r, err
		}
		defer list.Close()
		return asJSON(list.Instances(), nil)
	case "observe":
		_, err := s.registry.Gather()
		cmd := cli.New(&cli.Options{HTTP: s.admin.Client()})
		cmd.SetArgs([]string{"shards", "--url", s.admin.URL})
		cmd.SetOut(io.Discard)
		return r, errors.Join(err, cmd.ExecuteContext(ctx))
	}
	return asJSON(usage())
}

func usage() (protocol.Usage, error) {
	runtime.GC() // A sync.Pool is empty only after two collections.
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	open, openErr := os.ReadDir("/proc/self/fd")
	u := protocol.Usage{HeapKiB: int(m.HeapAlloc >> 10), Goroutines: runtime.NumGoroutine(), Descriptors: len(open)}
	status, statusErr := os.ReadFile("/proc/self/status")
	_, resident, _ := strings.Cut(string(status), "RssAnon:")
	_, err := fmt.Sscan(resident, &u.ResidentKiB)
	var stacks strings.Builder
	stacksErr := pprof.Lookup("goroutine").WriteTo(&stacks, 1)
	u.Stacks = stacks.String()
	return u, errors.Join(openErr, statusErr, stacksErr, err)
}

// openPayers serves entities that sum up their payments. Each payment is a message to the account
// with the payer's key.
func (s *soak) openPayers(ctx context.Context, n *node.Node, account *bank.Operation, q protocol.Request) error {
	payers, err := entity.Open[int](ctx, n, "payers", nil)
	if err != nil {
		return err
	}
	s.pay = entity.Define(payers, "pay", func(ctx context.Context, e *entity.Entity[int], amount int) (int, error) {
		e.State += amount
		return e.State, account.Send(ctx, e.Key(), bank.Change{Amount: amount})
	})
	background(q, payers.Serve)
	return nil
}

func (s *soak) open(n *node.Node) error {
	token := string(node.GenerateSecret())
	access := map[string]admin.Access{token: {User: "operator", Permissions: admin.AllPermissions()}}
	s.admin = httptest.NewServer(admin.Handler(n, &admin.Options{Authorize: admin.BearerTokens(access)}))
	s.registry, s.add.Name = prometheus.NewRegistry(), "add"
	var resource fence.Guard
	_, err := s.add.Handle(n, func(ctx context.Context, key string, delta int64) (int64, error) {
		o := node.OwnershipOf(ctx)
		if err := resource.Check(key, uint64(o.Token())); err != nil {
			return 0, err
		}
		return o.Shard().Guarded(o).Add(ctx, key, delta)
	})
	return errors.Join(err, s.registry.Register(metrics.New(n, nil)), os.Setenv("OARLOCK_TOKEN", token))
}
