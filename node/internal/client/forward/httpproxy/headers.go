package httpproxy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
)

// Headers exchanged between the Forward handlers of two nodes. Neither the user's handler nor the
// client sees them.
const (
	// forwardedHeader, in a request, names the cluster of the forwarding node.
	forwardedHeader = "Oarlock-Forwarded"
	// shardHeader, in a forwarded request, is the hop.Route.Name of the request's key.
	shardHeader = "Oarlock-Shard"
	// originHeader, in a forwarded request, holds a signed wire.ForwardOrigin.
	originHeader = "Oarlock-Origin"
	// referenceHeader, in a forwarded request, lets the receiver fetch the origin by RPC instead.
	referenceHeader = "Oarlock-Ticket"
	// ownerHeader, in a refusal, names the node that may own the shard.
	ownerHeader = "Oarlock-Owner"
	// handlerHeader, in a refusal, names the handler for a wire.ForwardProbeRequest.
	handlerHeader = "Oarlock-Handler"
	// replyHeader, in the response to a request with an originHeader, lists the words below.
	replyHeader = "Oarlock-Reply"
	// escapePrefix is put before a handler's header that could be taken for one of these.
	escapePrefix = "Oarlock-Escaped-"
)

// The words of a replyHeader.
const (
	replyRejected  = "rejected"  // the originHeader was not accepted
	replyUnfetched = "unfetched" // and the origin for the reference could not be fetched
	replyRan       = "ran"       // the response is the handler's, and includes the sender's headers
	replyLength    = "length"    // the handler set Content-Length
	replyClose     = "close"     // the handler set Connection: close
)

// respondNotOwner responds to a forwarding node that another node may own the shard. It closes the
// connection, because the server would otherwise first wait for the body, which the forwarding node
// withholds.
func respondNotOwner(w http.ResponseWriter, owner string) {
	w.Header().Set(ownerHeader, owner)
	w.Header().Set("Connection", "close")
	hop.RespondUnavailable(w)
}

// respondRejected responds that the originHeader was not accepted. It does not claim that nothing
// was done, because the request may be a copy of one that ran.
func respondRejected(w http.ResponseWriter, cause error) {
	reply := replyRejected
	if errors.Is(cause, errUnfetched) {
		reply += " " + replyUnfetched
	}
	w.Header().Set(replyHeader, reply)
	w.Header().Set("Connection", "close")
	http.Error(w, "the forwarded request has no valid signature", http.StatusForbidden)
}

// replied reports whether the replyHeader has the word.
func replied(h http.Header, word string) bool {
	return slices.Contains(strings.Fields(h.Get(replyHeader)), word)
}

// isRefusal reports whether res shows that the request did not run. The ownerHeader alone does not,
// because middleware, or a handler on a 0.1.0 node, may set a header of that name.
func isRefusal(res *http.Response, body *heldBody) bool {
	if _, ok := res.Header[ownerHeader]; !ok || res.StatusCode != http.StatusServiceUnavailable || replied(res.Header, replyRan) {
		return false
	}
	if body.withhold() {
		return true
	}
	// The body was sent, so only the exact response of respondNotOwner counts.
	const want = hop.UnavailableText + "\n"
	keptOpen := res.ProtoMajor == 1 && !res.Close
	if res.ContentLength != int64(len(want)) || res.Header.Get("Retry-After") != "1" || keptOpen {
		return false
	}
	if res.Body == http.NoBody { // The request was a HEAD.
		return true
	}
	var text bytes.Buffer
	// A read error needs no handling, because the client then sees a truncated body too.
	_, _ = text.ReadFrom(res.Body)
	res.Body = struct {
		io.Reader
		io.Closer
	}{&text, res.Body}
	return text.String() == want
}

// escape renames the fields of a handler's response that a forwarding node would interpret.
func escape(h http.Header) {
	rename(h, func(name string) (string, bool) {
		return escapePrefix + name, name == ownerHeader || name == replyHeader || strings.HasPrefix(name, escapePrefix)
	})
}

// unescape undoes escape.
func unescape(h http.Header) {
	rename(h, func(name string) (string, bool) { return strings.CutPrefix(name, escapePrefix) })
}

func rename(h http.Header, to func(name string) (string, bool)) {
	renamed := http.Header{}
	for name, values := range h {
		if other, ok := to(http.CanonicalHeaderKey(name)); ok {
			renamed[other] = append(renamed[other], values...)
			delete(h, name)
		}
	}
	for name, values := range renamed {
		h[name] = append(h[name], values...)
	}
}
