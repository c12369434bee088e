// Package call delivers the calls of package node/call to the node that holds their key.
//
// A handler runs only under a router.Admission, for which a handover waits. A request is sent again
// only if its handler certainly has not run, or if the method is idempotent.
//
// A request that gets no reply has an unknown outcome. Two rules keep that rare. A call is sent
// only to a peer that has answered moments ago. And after a refusal, the call is sent again only
// once a probe has been accepted. Pings and probes run no handler, so losing one is harmless.
//
// If a peer does not answer, a third node may relay the requests. Both rules then apply to each hop.
package call
