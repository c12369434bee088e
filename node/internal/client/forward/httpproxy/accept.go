package httpproxy

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/wire"
)

var errUnsigned = errors.New("the request is unsigned, and this node has no HTTP tag")

// An Offer is a request that another node wants to run here. That node may send the request to a third
// node until it is asked for the body.
type Offer struct {
	// Request is the request as it reached the forwarding node.
	Request *http.Request
	// Route is the hop.Route.Name of its key on that node, or "".
	Route string

	endpoint *Endpoint
	origin   *wire.ForwardOrigin // nil if the forwarding node runs 0.1.0
}

// Accept checks a request that names a cluster. If the request is not valid here, Accept responds and
// returns nil.
func (f *Endpoint) Accept(w http.ResponseWriter, sent *http.Request, cluster string) *Offer {
	a := &Offer{Route: sent.Header.Get(shardHeader), endpoint: f}
	var err error
	switch {
	case ClusterOf(sent) != cluster: // A node of another cluster used to have this address.
		respondNotOwner(w, "")
		return nil
	case sent.Header[originHeader] != nil:
		a.Request, a.origin, err = f.authenticate(sent)
	case f.peers.Gossip.Self().Tags[f.cfg.Tag] == "": // Only 0.1.0 does not sign, and it needs the tag.
		err = errUnsigned
	default: // Anyone can send such a request, so it keeps the address of its connection.
		a.Request = WithoutInternalHeaders(sent)
		a.Request.Header.Del("Expect")
	}
	if err != nil {
		f.reject(w, sent, err)
		return nil
	}
	return a
}

// Run calls serve if this node holds the key, once the request can no longer be withdrawn. Otherwise it
// refuses the request. serve must leave the admission.
func (a *Offer) Run(w http.ResponseWriter, route *hop.Route, serve func(http.ResponseWriter, router.Admission)) {
	f, r, origin := a.endpoint, a.Request, a.origin
	o, _ := route.Enter(route.Key)
	if o == nil {
		if origin != nil {
			w.Header().Set(handlerHeader, f.id)
		}
		respondNotOwner(w, route.Likely(route.Key))
		return
	}
	settled := origin != nil && settleExpectation(w) // Requests of 0.1.0 start only with their body.
	body, err := f.awaitStart(w, r, o, origin)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), err == nil && o.Check() != nil:
		// The client was slow, and meanwhile the shard was lost or its handover began.
		o.Leave()
		respondNotOwner(w, route.Likely(route.Key))
		return
	case err != nil: // The forwarding node has given up, or middleware has rejected the body.
		o.Leave()
		w.Header().Set("Connection", "close") // Otherwise the server may wait for the rest of the body.
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.Body = body
	if body.isEmpty() && (origin == nil || r.ContentLength == 0) {
		r.Body, r.ContentLength, r.TransferEncoding = http.NoBody, 0, nil
	}
	hop.FillIn(w.Header(), hop.DecodeHeader(origin.GetResponseHeader()))
	out := &ownerWriter{ResponseWriter: w, origin: origin, body: body, settled: settled}
	out.deadlines.service = f.Service
	defer out.seal() // The handler may write nothing, or panic.
	serve(out, o)
	out.flushForTrailers()
}

// awaitStart asks for the request's body, and waits until the forwarding node can no longer
// withdraw the request. Once a handover of o begins, it waits for at most one attempt timeout. The
// handover waits for the request, and the handler is not yet running and so cannot end the request
// itself.
func (f *Endpoint) awaitStart(w http.ResponseWriter, r *http.Request, o router.Admission, origin *wire.ForwardOrigin) (*arrivingBody, error) {
	conn, set := http.NewResponseController(w), make(chan struct{})
	// This runs once, unless the body arrives first.
	stop := context.AfterFunc(o.Context(r.Context()), func() {
		defer close(set)
		_ = conn.SetReadDeadline(time.Now().Add(f.rt.AttemptTimeout()))
	})
	defer func() {
		if !stop() {
			<-set
			_ = conn.SetReadDeadline(time.Time{})
		}
	}()
	var start <-chan struct{}
	if origin != nil {
		var forget func()
		start, forget = f.expectStart(origin.GetAttempt())
		defer forget()
	}
	body := askForBody(r.Body, conn)
	select {
	case <-body.begun:
		return body, body.failure()
	case <-start:
		return body, nil
	}
}
