// Package shared forwards HTTP requests over one connection to each peer's cluster port. Each request
// is a stream of package mux. The port's own security protects it.
//
// On the forwarding node, the Client keeps the connections, and a relay serves one attempt. A request
// goes only to a peer that was heard a moment ago, and is repeated only if the peer refuses it. A small
// Upload travels with the request. A longer one is read only once the other node reads it, so it can
// still go elsewhere after a refusal.
//
// On the other node, the Server passes each request to the user's http.Server.Handler, with a response
// as its writer and a body as its reader. These two send what the handler does back to the relay, which
// does the same with the client's connection. The forwarding node's server thus chooses the framing,
// guesses the content type and answers Expect, as it would for a local handler. When the request
// reaches a handler of Forward, that handler takes its Arrival, and admits or refuses it.
//
// After a hijack, the handler has a tunnel to the relay's clientConn. The relay passes on why its
// request's context has ended, and the Arrival's canceler ends the handler's context when a server would.
package shared
