package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/metrics"
)

const (
	maxDevNodes        = 9
	devShutdownTimeout = 20 * time.Second
)

// A devCluster is the nodes of the dev command. As an http.Handler, it serves each node under
// /nodes/NAME, and the longest-running node under /.
type devCluster struct {
	options devOptions
	log     hclog.Logger
	admin   *admin.Options
	url     string // at which the cluster is served; may be empty

	mu    sync.Mutex // guards nodes
	nodes []*devNode // in the order of their starts
}

type devNode struct {
	*node.Node
	api, metrics http.Handler
	collector    *metrics.Collector
	stopDemo     func()
}

func newDevCluster(o devOptions, log hclog.Logger, a *admin.Options) *devCluster {
	return &devCluster{options: o, log: log, admin: a}
}

// open starts the nodes and waits until they are ready. If the directory has nodes already, it
// starts them all, and any others join them.
func (c *devCluster) open(ctx context.Context) error {
	names := map[string]bool{}
	found, _ := os.ReadDir(c.options.dir) // Opening a node reports a directory that cannot be used.
	for _, e := range found {
		if _, err := os.Stat(filepath.Join(c.options.dir, e.Name(), "node.json")); err == nil {
			names[e.Name()] = true
		}
	}
	config := node.Config{Shards: c.options.shards}
	if len(names) == 0 {
		config.Bootstrap = c.options.nodes
		if c.options.nodes < 3 {
			config.Replicas = 1
		}
	}
	order := slices.Sorted(maps.Keys(names))
	for i := 1; len(order) < c.options.nodes; i++ {
		if name := fmt.Sprintf("node-%d", i); !names[name] {
			order = append(order, name)
		}
	}
	for _, name := range order {
		if err := c.start(ctx, name, config); err != nil {
			return err
		}
	}
	for _, n := range c.running() {
		if err := n.Ready(ctx); err != nil {
			return fmt.Errorf("%s is not ready: %w", n.Name(), err)
		}
	}
	return nil
}

func (c *devCluster) start(ctx context.Context, name string, config node.Config) error {
	if !regexp.MustCompile(`^[a-zA-Z0-9][\w-]*$`).MatchString(name) {
		return fmt.Errorf("%q is not a node name: use letters, digits and hyphens, such as node-4", name)
	}
	if old := c.find(name); old != nil && old.Err() == nil {
		return fmt.Errorf("%s is running", name)
	} else if old != nil {
		_ = c.stop(ctx, name, false) // The node has failed, and has logged why.
	}
	config.Name, config.Dir, config.Bind = name, filepath.Join(c.options.dir, name), "127.0.0.1:0"
	config.Join, config.Logger = c.addrs(), c.log.Named(name)
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	options := *cmp.Or(c.admin, &admin.Options{})
	if c.url != "" {
		options.URL = c.url + "/nodes/" + name
	}
	d := &devNode{Node: n, api: admin.Handler(n, &options), collector: metrics.New(n, nil), stopDemo: func() {}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(d.collector)
	d.metrics = promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	if c.options.demo {
		d.stopDemo = startDemo(n)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, d)
	return nil
}

// stop stops a node, with a handover or as if its process had died.
func (c *devCluster) stop(ctx context.Context, name string, graceful bool) error {
	n := c.find(name)
	if n == nil {
		return fmt.Errorf("no node named %q is running", name)
	}
	c.mu.Lock()
	c.nodes = slices.DeleteFunc(c.nodes, func(x *devNode) bool { return x == n })
	c.mu.Unlock()
	defer n.collector.Close()
	if !graceful {
		defer n.stopDemo()
		return n.Close()
	}
	n.stopDemo()
	ctx, cancel := context.WithTimeout(ctx, devShutdownTimeout)
	defer cancel()
	return n.Shutdown(ctx)
}

func (c *devCluster) close() (err error) {
	// Otherwise each node would log the loss of the nodes that close before it.
	c.log.SetLevel(hclog.Off)
	for _, n := range c.running() {
		err = errors.Join(err, c.stop(context.Background(), n.Name(), false))
	}
	return err
}

func (c *devCluster) running() []*devNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// find returns the node with the given name, or nil.
func (c *devCluster) find(name string) *devNode {
	for _, n := range c.running() {
		if n.Name() == name {
			return n
		}
	}
	return nil
}

func (c *devCluster) addrs() (addrs []string) {
	for _, n := range c.running() {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

func (c *devCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var n *devNode
	path := r.URL.Path
	if rest, ok := strings.CutPrefix(path, "/nodes/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		n, path = c.find(name), rest[len(name):]
	} else if all := slices.DeleteFunc(c.running(), func(n *devNode) bool { return n.Err() != nil }); len(all) > 0 {
		n = all[0]
	}
	switch {
	case n == nil:
		http.Error(w, "the node is not running", http.StatusServiceUnavailable)
	case path == "/metrics":
		n.metrics.ServeHTTP(w, r)
	default:
		n.api.ServeHTTP(w, r)
	}
}
