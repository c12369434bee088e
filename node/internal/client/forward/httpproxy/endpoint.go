package httpproxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"log"
	"net"
	"net/http"
	"sync"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/transport"
)

// defaultTag is the name of the tag that holds a node's HTTP address.
const defaultTag = "http"

// Config describes one handler of Forward.
type Config struct {
	// Tag and Transport are those of node.ForwardOptions, and may be zero.
	Tag       string
	Transport http.RoundTripper
	// Secured says that the node has a secret or certificates, so forwarding in clear gets a warning.
	Secured bool
	// AnyNode says that nodes without replicas may hold keys.
	AnyNode bool
	// RouteOf waits until the node belongs to a cluster, and returns the route of a key.
	RouteOf func(ctx context.Context, key string) (*hop.Route, error)
}

// An Endpoint sends and receives the requests of one handler. It is safe for concurrent use.
type Endpoint struct {
	*Service
	cfg           Config
	portTransport http.RoundTripper // for nodes without the tag
	proxyLog      *log.Logger
	id            string // names the handler in probes

	limitersMu sync.Mutex              // guards limiters
	limiters   map[string]*peerLimiter // by node
}

// NewEndpoint returns an endpoint. It warns if this node's tag is invalid.
func (s *Service) NewEndpoint(c Config) *Endpoint {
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
	f := &Endpoint{Service: s, cfg: c, proxyLog: rt.DirectLog.StandardLogger(nil), id: rand.Text(), limiters: map[string]*peerLimiter{}}
	f.portTransport = newTransport(rt, s.port.Dial) // Its connections close with the node.
	s.register(f)
	return f
}

// Tag returns the name of the tag that holds a node's HTTP address.
func (f *Endpoint) Tag() string { return f.cfg.Tag }
