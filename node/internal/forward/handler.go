package forward

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/peer"
	"github.com/oarlock/oarlock/node/internal/router"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/syncx"
	"github.com/oarlock/oarlock/node/internal/topology"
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

	// Cluster waits until the node belongs to a cluster.
	Cluster func(context.Context) (Cluster, error)
	// WithOwnership returns the context under which Handler runs.
	WithOwnership func(context.Context, *shard.Ownership) context.Context
}

// Cluster is what forwarding needs to know about the node's cluster.
type Cluster struct {
	ID      string
	Shards  *shard.Set
	Routers *router.Set
}

// Handler runs each request on the owner of its shard. It keeps working after the node has closed,
// with what the node last knew and what other nodes answer.
type Handler struct {
	cfg      Config
	rt       *base.Runtime
	peers    *peer.Client
	proxyLog *log.Logger
}

// New returns a handler. It warns if other nodes cannot forward to this one.
func New(rt *base.Runtime, peers *peer.Client, c Config) *Handler {
	c.Tag = cmp.Or(c.Tag, defaultTag)
	if c.Transport == nil {
		dialer := &net.Dialer{Timeout: rt.AttemptTimeout(), KeepAliveConfig: transport.KeepAlive()}
		t := newTransport(rt, dialer.DialContext)
		context.AfterFunc(rt.Ctx, t.CloseIdleConnections) // Runs once, when the node stops.
		c.Transport = t
	}
	if _, err := httpAddress(peers.Gossip.Self().Tags[c.Tag], peers.Addr()); err != nil {
		rt.DirectLog.Warn("other nodes cannot forward requests to this node: check Config.Tags", "err", err)
	}
	return &Handler{cfg: c, rt: rt, peers: peers, proxyLog: rt.DirectLog.StandardLogger(nil)}
}

// Headers exchanged between the Forward handlers of two nodes. Neither the user's handler nor the
// client sees them.
const (
	// forwardedHeader, in a request, names the cluster of the forwarding node.
	forwardedHeader = "Oarlock-Forwarded"
	// shardHeader, in a forwarded request, names the shard of the request's key.
	shardHeader = "Oarlock-Shard"
	// ownerHeader, in a response, means that the request was not run. Its value is the node that
	// may own the shard.
	ownerHeader = "Oarlock-Owner"
)

// Reasons why a forwarded request did not run and can be sent again.
var (
	errPeerNotOwner = errors.New("the other node does not own the shard")
	errBodyWithheld = errors.New("the other node did not ask for the request's body in time")
)

// ServeHTTP runs the request here if this node owns its shard, and otherwise forwards it.
func (f *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The timeout limits the search for the owner, not the handler.
	ctx, cancel := context.WithTimeout(r.Context(), f.rt.Config.RequestTimeout)
	defer cancel()
	cl, err := f.cfg.Cluster(ctx)
	if err != nil {
		respondUnavailable(w)
		return
	}
	routers := cl.Routers.Routers
	route := routers[topology.ShardOf(f.cfg.Key(r), len(routers)-1)]
	if len(r.PostForm) > 0 || r.MultipartForm != nil {
		f.rt.DirectLog.Error("a request's body was read before Forward, by the key function or by middleware, so the request cannot be forwarded", "path", r.URL.Path)
		http.Error(w, "the request's body was read before it could be forwarded", http.StatusInternalServerError)
		return
	}
	switch from := r.Header.Get(forwardedHeader); from {
	case "":
	case cl.ID:
		if s := r.Header.Get(shardHeader); s != "" && s != strconv.FormatUint(route.Local.ID, 10) {
			f.rt.Log.Error("a forwarded request has a different key here than on the forwarding node: the key must not depend on the client's address or connection", "path", r.URL.Path)
			// Otherwise the server would wait for the body, which the forwarding node withholds.
			w.Header().Set("Connection", "close")
			http.Error(w, "the request's key changed when it was forwarded", http.StatusInternalServerError)
			return
		}
		f.accept(w, r, route)
		return
	default: // The request is meant for a node of another cluster that used to have this address.
		respondNotOwner(w, "")
		return
	}
	var last forwardResult
	timeout, timedOut := f.rt.AttemptTimeout(), map[string]bool{}
	pause := time.Duration(0) // The first hint is followed at once.
	for i := 0; ; i++ {
		moved := cl.Shards.OwnersChanged()
		if o := route.Local.Enter(); o != nil {
			f.serve(w, r, o)
			return
		}
		node := last.hint
		if node == "" {
			c := route.Candidates()
			node = c[i%len(c)]
		}
		began := time.Now()
		if last = f.forward(ctx, w, r, target{cl.ID, route.Local.ID, node}, timeout); last.answered {
			route.Local.SetHint(node)
			return
		}
		if time.Since(began) >= timeout {
			if timedOut[node] { // The middleware on that node may be slow.
				timeout *= 2
			}
			timedOut[node] = true
		}
		route.Waiting.Add(1)
		active := syncx.SleepOrWake(ctx, moved, pause)
		route.Waiting.Add(-1)
		if !active {
			f.rt.DirectLog.Debug("request found no owner", "shard", route.Local.ID, "err", context.Cause(ctx))
			respondUnavailable(w)
			return
		}
		pause = syncx.Backoff(pause, base.FirstPause, route.CrowdedPause())
	}
}

// respondUnavailable responds that the request did not run and may be sent again.
func respondUnavailable(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "no owner was reached; nothing was done", http.StatusServiceUnavailable)
}

// respondNotOwner responds to a forwarding node that another node may own the shard. It closes the
// connection, because the server would otherwise first wait for the body, which the forwarding node
// withholds.
func respondNotOwner(w http.ResponseWriter, owner string) {
	w.Header().Set(ownerHeader, owner)
	w.Header().Set("Connection", "close")
	respondUnavailable(w)
}

// serve runs the handler under o. A handover waits for the handler, so its context is cancelled
// only when the ownership ends, not when the handover begins.
func (f *Handler) serve(w http.ResponseWriter, r *http.Request, o *shard.Ownership) {
	defer o.Leave()
	ctx, cancel := context.WithCancelCause(f.cfg.WithOwnership(r.Context(), o))
	defer cancel(nil)
	// This runs once, unless the handler returns first.
	defer context.AfterFunc(o.Context(), func() { cancel(base.ErrLost) })()
	f.cfg.Handler.ServeHTTP(w, r.WithContext(ctx))
}

// accept runs a request that another node has forwarded, if this node owns the shard. The
// forwarding node may send the request to a third node until it is asked for the body.
func (f *Handler) accept(w http.ResponseWriter, r *http.Request, route *router.Router) {
	o := route.Local.Enter()
	if o == nil {
		respondNotOwner(w, route.Likely())
		return
	}
	r, err := f.awaitBodyUnlessHandover(w, r, o)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), err == nil && !o.Good():
		// The client was slow, and meanwhile the shard was lost or its handover began.
		o.Leave()
		respondNotOwner(w, route.Likely())
	case err != nil: // The forwarding node has given up.
		o.Leave()
		w.WriteHeader(http.StatusBadRequest)
	default:
		f.serve(w, r, o)
	}
}

// awaitBodyUnlessHandover waits for the start of the request's body. Once a handover of o begins,
// it waits for at most one attempt timeout. The handover waits for the request, and the handler is
// not yet running and so cannot end the request itself.
func (f *Handler) awaitBodyUnlessHandover(w http.ResponseWriter, r *http.Request, o *shard.Ownership) (*http.Request, error) {
	conn, set := http.NewResponseController(w), make(chan struct{})
	// This runs once, unless the body arrives first.
	stop := context.AfterFunc(o.Hold.Context(r.Context()), func() {
		defer close(set)
		_ = conn.SetReadDeadline(time.Now().Add(f.rt.AttemptTimeout()))
	})
	own, err := awaitBody(r)
	if !stop() {
		<-set
		_ = conn.SetReadDeadline(time.Time{})
	}
	return own, err
}
