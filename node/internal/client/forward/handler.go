package forward

import (
	"cmp"
	"context"
	"crypto/rand"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/transport"
)

// defaultTag is the name of the tag that holds a node's HTTP address.
const defaultTag = "http"

// Config describes one handler of Forward.
type Config struct {
	// Key returns the key that selects a request's shard.
	Key func(*http.Request) string
	// Handler serves a request on the shard's owner.
	Handler http.Handler
	// Tag and Transport are those of node.ForwardOptions, and may be zero.
	Tag       string
	Transport http.RoundTripper

	// Secured says that the node has a secret or certificates, so forwarding in clear gets a warning.
	Secured bool

	// Route leads to a key's owner. Unless AnyNode is set, that is the owner of the key's shard.
	Route   router.Route
	AnyNode bool
	// Await, if set, waits until an admitted request can be answered here. It returns false if the key
	// moves first, and the request then follows the key.
	Await func(context.Context) (stays bool)

	// Cluster waits until the node belongs to a cluster.
	Cluster func(context.Context) (Cluster, error)
	// Enclose tells the calls that Handler makes when a handover waits for them.
	Enclose func(ctx context.Context, draining <-chan struct{}) context.Context
}

// Cluster is what forwarding needs to know about the node's cluster.
type Cluster struct {
	ID     string
	Shards int // without the system shard
}

// Handler runs each request on the owner of its shard. After the node has closed, it still reaches
// nodes that have the tag, with what the node last knew and what other nodes answer.
type Handler struct {
	*Service
	cfg           Config
	portTransport http.RoundTripper // for nodes without the tag
	proxyLog      *log.Logger
	id            string // names the handler in probes

	limitersMu sync.Mutex              // guards limiters
	limiters   map[string]*peerLimiter // by node
}

// NewHandler returns a handler. It warns if this node's tag is invalid.
func (s *Service) NewHandler(c Config) *Handler {
	rt, peers := s.rt, s.peers
	c.Tag = cmp.Or(c.Tag, defaultTag)
	if c.Transport == nil {
		dialer := &net.Dialer{Timeout: rt.AttemptTimeout(), KeepAliveConfig: transport.KeepAlive()}
		t := newTransport(rt, dialer.DialContext)
		context.AfterFunc(rt.Ctx, t.CloseIdleConnections) // Runs once, when the node stops.
		c.Transport = t
	}
	tag := peers.Gossip.Self().Tags[c.Tag]
	if _, err := httpAddress(tag, peers.Addr()); err != nil && tag != "" {
		rt.DirectLog.Warn("other nodes cannot forward requests to this node: check Config.Tags", "err", err)
	}
	if !c.AnyNode {
		s.keys.startPrefetch()
	} else {
		s.anyNodeServes.Store(true)
	}
	f := &Handler{Service: s, cfg: c, proxyLog: rt.DirectLog.StandardLogger(nil), id: rand.Text(), limiters: map[string]*peerLimiter{}}
	f.portTransport = newTransport(rt, s.port.dial) // Its connections close with the node.
	s.register(f)
	return f
}

// ServeHTTP runs the request here if this node owns its shard, and otherwise forwards it.
func (f *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The timeout limits the search for the owner, not the handler.
	ctx, cancel := context.WithTimeout(r.Context(), f.rt.Timing().Request)
	defer cancel()
	if !f.joining.Take(1, maxWaiting) {
		respondUnavailable(w)
		return
	}
	cl, err := f.cfg.Cluster(ctx)
	f.joining.Return(1)
	if err != nil {
		respondUnavailable(w)
		return
	}
	switch r.Header.Get(forwardedHeader) {
	case "":
		if route := f.route(w, r, cl); route != nil {
			f.deliver(ctx, w, r, cl, route)
		}
	case cl.ID:
		f.accept(w, r, cl)
	default: // The request is meant for a node of another cluster that used to have this address.
		respondNotOwner(w, "")
	}
}

// route returns the way to the owner of the request's key. If the request cannot be forwarded, it
// responds and returns nil.
func (f *Handler) route(w http.ResponseWriter, r *http.Request, cl Cluster) *keyRoute {
	route := f.routeOf(f.cfg.Key(r), cl)
	if len(r.PostForm) > 0 || r.MultipartForm != nil {
		f.rt.DirectLog.Error("a request's body was read before Forward, by the key function or by middleware, so the request cannot be forwarded", "path", r.URL.Path)
		http.Error(w, "the request's body was read before it could be forwarded", http.StatusInternalServerError)
		return nil
	}
	return route
}

// keyRoute is the route of one key.
type keyRoute struct {
	router.Route
	key     string
	shard   int
	anyNode bool
}

func (f *Handler) routeOf(key string, cl Cluster) *keyRoute {
	return &keyRoute{f.cfg.Route, key, topology.ShardOf(key, cl.Shards), f.cfg.AnyNode}
}

// name is the same for a key on every node and in every release. The receiver compares it with its own.
func (r *keyRoute) name() string {
	if r.anyNode { // Two nodes may group keys differently for a while.
		return "key-" + strconv.FormatUint(xxhash.Sum64String(r.key), 16)
	}
	return strconv.Itoa(r.shard)
}

// serve runs the handler under o. A handover waits for the handler, so its context is cancelled
// only when the ownership ends, not when the handover begins.
func (f *Handler) serve(w http.ResponseWriter, r *http.Request, o router.Admission) {
	if !f.serveIfStaying(w, r, o) {
		f.ServeHTTP(w, r) // The body is unread, so the request can follow its key.
	}
}

func (f *Handler) serveIfStaying(w http.ResponseWriter, r *http.Request, o router.Admission) bool {
	defer o.Leave()
	q := f.requests.Begin(o.Attach(f.cfg.Enclose(r.Context(), o.Done())), w, r)
	defer q.Finish()
	q.AbortWith(o.Lost(), base.ErrLost)
	if f.cfg.Await != nil && !f.cfg.Await(q.HTTP.Context()) {
		return false
	}
	f.cfg.Handler.ServeHTTP(q.Writer, q.HTTP)
	return true
}
