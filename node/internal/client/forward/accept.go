package forward

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// accept runs a request that another node has forwarded, if this node owns the shard. The
// forwarding node may send the request to a third node until it is asked for the body.
func (f *Handler) accept(w http.ResponseWriter, hop *http.Request, cl Cluster) {
	r, origin, err := f.authenticate(hop)
	if err != nil {
		f.rt.DirectLog.Debug("forwarded request was rejected", "addr", hop.RemoteAddr, "err", err)
		respondRejected(w, err)
		return
	}
	route := f.route(w, r, cl)
	if route == nil {
		return
	}
	if s := hop.Header.Get(shardHeader); s != "" && s != route.name() {
		f.rt.Log.Error("a forwarded request has a different key here than on the forwarding node: the key must be the same on every node", "path", r.URL.Path)
		// Otherwise the server would wait for the body, which the forwarding node withholds.
		w.Header().Set("Connection", "close")
		http.Error(w, "the request's key changed when it was forwarded", http.StatusInternalServerError)
		return
	}
	o, _ := route.Enter(route.key)
	if o == nil {
		if origin != nil {
			w.Header().Set(handlerHeader, f.id)
		}
		respondNotOwner(w, route.Likely(route.key))
		return
	}
	body, err := f.awaitStart(w, r, o, origin)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), err == nil && o.Check() != nil:
		// The client was slow, and meanwhile the shard was lost or its handover began.
		o.Leave()
		respondNotOwner(w, route.Likely(route.key))
		return
	case err != nil: // The forwarding node has given up.
		o.Leave()
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.Body = body
	if body.isEmpty() && (origin == nil || r.ContentLength == 0) {
		r.Body, r.ContentLength, r.TransferEncoding = http.NoBody, 0, nil
	}
	fillIn(w.Header(), decodeHeader(origin.GetResponseHeader()))
	out := &ownerWriter{ResponseWriter: w, origin: origin, body: body, gone: r.Context()}
	defer out.seal() // The handler may write nothing, or panic.
	f.serve(out, r, o)
	out.flushForTrailers()
}

// authenticate returns the request as the handler should see it. The origin is nil for a request
// from a 0.1.0 node. Anyone can send such a request, so it keeps the address of its connection.
func (f *Handler) authenticate(hop *http.Request) (*http.Request, *wire.ForwardOrigin, error) {
	if _, ok := hop.Header[originHeader]; !ok {
		r := withoutInternalHeaders(hop)
		r.Header.Del("Expect")
		return r, nil, nil
	}
	line := requestLine{hop.Method, cmp.Or(hop.RequestURI, hop.URL.RequestURI()), hop.Header.Get(shardHeader)}
	origin, err := f.verifier.verify(hop.Header.Get(originHeader), line, f.peers.Age())
	if ticket := hop.Header.Get(ticketHeader); ticket != "" && errors.Is(err, errSignature) {
		origin, err = f.redeem(hop.Context(), ticket, line)
	}
	if err != nil {
		return nil, nil, err
	}
	r, err := restore(hop, origin)
	return r, origin, err
}

// awaitStart asks for the request's body, and waits until the forwarding node can no longer
// withdraw the request. Once a handover of o begins, it waits for at most one attempt timeout. The
// handover waits for the request, and the handler is not yet running and so cannot end the request
// itself.
func (f *Handler) awaitStart(w http.ResponseWriter, r *http.Request, o router.Admission, origin *wire.ForwardOrigin) (*arrivingBody, error) {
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
