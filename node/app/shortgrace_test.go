//go:build integration

package app_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// shortGrace ends just before the default shutdown delay does. Fly.io and Nomad kill a process after 5 s.
const shortGrace = 5*time.Second - time.Millisecond

const platformTenants = 8

// A placement says where the tenants run.
type placement int

const (
	onShards placement = iota
	perKey
	inPool
)

// A platform runs services with the default options in virtual time. Its load balancer follows /readyz and
// never retries.
type platform struct {
	*nodetest.Cluster
	t         *testing.T
	placement placement
	ephemeral bool
	web       nodetest.Web
	client    *http.Client

	mu       sync.Mutex // guards machines
	machines map[int]*machine
}

// A machine runs the service of one node.
type machine struct {
	url    string
	server *http.Server
	signal context.CancelFunc
	exited chan struct{}
	ready  atomic.Bool
	tasks  atomic.Int32 // that run here
}

func newPlatform(t *testing.T, shards int, where placement, ephemeral bool) *platform {
	p := &platform{t: t, placement: where, ephemeral: ephemeral, machines: map[int]*machine{}}
	p.Cluster = nodetest.New(t, 3, &nodetest.Options{Shards: shards, Config: func(_ int, c *node.Config) { c.Ephemeral = ephemeral }})
	p.client = &http.Client{Transport: &http.Transport{DialContext: p.web.DialContext, DisableKeepAlives: true}}
	p.AwaitSettled()
	p.start(0, 1, 2)
	return p
}

// start runs the services of open nodes, and waits until the load balancer uses them.
func (p *platform) start(nodes ...int) {
	for _, i := range nodes {
		p.run(i)
	}
	for _, i := range nodes {
		p.Await("readiness", p.machines[i].ready.Load)
	}
}

func (p *platform) run(i int) {
	addr := fmt.Sprintf("machine-%d:80", i)
	ctx, signal := context.WithCancel(p.t.Context())
	m := &machine{url: "http://" + addr, server: &http.Server{}, signal: signal, exited: make(chan struct{})}
	s := app.Adopt(ctx, p.Node(i), p.ephemeral, m.server)
	if err := p.setUp(ctx, s, m); err != nil {
		p.t.Fatal(err)
	}
	listener := p.web.Listen(addr)
	go func() { // Stops with ctx.
		defer close(m.exited)
		s.Run(ctx, func() error { return m.server.Serve(listener) })
	}()
	var probing sync.WaitGroup
	probing.Go(func() { // Stops with the service.
		for {
			select {
			case <-time.After(time.Second):
				m.ready.Store(p.get(m.url+"/ops/readyz") == nil)
			case <-m.exited:
				m.ready.Store(false)
				return
			}
		}
	})
	p.t.Cleanup(probing.Wait)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machines[i] = m
}

func (p *platform) setUp(ctx context.Context, s *app.Service, m *machine) (err error) {
	opts := task.Options{PerKey: p.placement == perKey}
	if p.placement == inPool {
		opts.Pool, err = pool.Open(ctx, s.Node, "workers", 6)
	}
	if err != nil {
		return err
	}
	tenants, err := task.Open[int](ctx, s.Node, "tenants", &opts)
	if err != nil {
		return err
	}
	for k := range platformTenants {
		err = errors.Join(err, tenants.Put(ctx, fmt.Sprint(k), k))
	}
	mux := http.NewServeMux()
	mux.Handle("/ops/", s.Handler())
	mux.Handle("/tenants/{key}", tenants.Forward(func(r *http.Request) string { return r.PathValue("key") }))
	m.server.Handler = mux
	work := func(ctx context.Context, t *task.Task[int]) error {
		m.tasks.Add(1)
		defer m.tasks.Add(-1)
		t.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := s.Node.Shard(t.Key).Guarded(t).Add(r.Context(), t.Key, 1); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}))
		<-ctx.Done()
		return nil
	}
	s.Go(func(ctx context.Context) error {
		if opts.Pool != nil {
			defer opts.Pool.Close() // The hand-over ends Run, so the pool closes while requests still arrive.
		}
		return tenants.Run(ctx, work)
	})
	return err
}

// stop signals the services together, and kills them after the grace.
func (p *platform) stop(nodes ...int) {
	for _, i := range nodes {
		p.machines[i].signal()
	}
	kill := time.After(shortGrace)
	time.Sleep(shortGrace - time.Second)
	for _, i := range nodes {
		if err := p.get(p.machines[i].url + "/tenants/0"); err != nil {
			p.t.Errorf("node %d late in the delay: %v", i, err)
		}
	}
	<-kill
	for _, i := range nodes {
		if got := p.machines[i].tasks.Load(); got > 0 {
			p.t.Errorf("node %d is killed with %d tasks, want none", i, got)
		}
		if slices.ContainsFunc(p.Node(i).Status().Shards, func(s node.ShardStatus) bool { return s.Owned }) {
			p.t.Errorf("node %d is killed while it owns shards", i)
		}
	}
	for _, i := range nodes {
		p.Kill(i)
		p.machines[i].server.Close()
	}
	for _, i := range nodes {
		<-p.machines[i].exited
	}
}

func (p *platform) get(url string) error {
	res, err := p.client.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("got %s: %s", res.Status, body))
	}
	return nil
}

func (p *platform) readyURLs() (urls []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.machines {
		if m.ready.Load() {
			urls = append(urls, m.url)
		}
	}
	slices.Sort(urls)
	return urls
}

// load sends each tenant five requests a second, until stop is called. No request may fail.
func (p *platform) load() (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var clients sync.WaitGroup
	for k := range platformTenants {
		clients.Go(func() { // Stops with ctx.
			for turn := k; ctx.Err() == nil; turn++ {
				urls := p.readyURLs()
				if len(urls) == 0 {
					p.t.Error("no service is ready")
					return
				}
				if err := p.get(fmt.Sprint(urls[turn%len(urls)], "/tenants/", k)); err != nil {
					p.t.Errorf("tenant %d: %v", k, err)
					return
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// A rollout fails no request, although each process is killed 5 s after its signal.
func TestService_ShortGrace_Rolling(t *testing.T) {
	for name, where := range map[string]placement{"Shards": onShards, "PerKey": perKey, "Pool": inPool} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPlatform(t, 3, where, false)
				defer p.load()()
				for i := range 3 {
					p.stop(i)
					p.Restart(i)
					p.start(i)
				}
			})
		})
	}
}

// Ephemeral nodes that are all replaced at once, and killed 5 s after their signal, stop no shard.
func TestService_ShortGrace_BlueGreen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlatform(t, 16, onShards, true)
		p.start(p.Add(nil), p.Add(nil), p.Add(nil))
		defer p.load()()
		p.stop(0, 1, 2)
		time.Sleep(5 * time.Second)
		if h, err := p.Node(3).Health(t.Context()); err != nil || h.Verdict == node.VerdictUnavailable {
			t.Errorf("got %q, %v, want an owner for every shard", h.Problems, err)
		}
	})
}
