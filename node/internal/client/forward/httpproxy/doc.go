// Package httpproxy forwards each request over an HTTP connection of its own. It serves every
// program that does not call Node.ConfigureServer, the nodes that have an HTTP tag, and those of
// release 0.5.0 and earlier. A node has one Service, and an Endpoint for each handler of Forward.
//
// A request goes to the address in the receiver's tag. Without a tag it goes to the receiver's cluster
// port, which passes the connection to the same HTTP server. Everything else is the same on both paths.
//
// The handler runs at most once per request. The forwarding node holds the body back until the
// receiver, having checked that it owns the shard, asks for it. Until then the request can be
// withdrawn and sent elsewhere. The receiver runs the handler once the body begins, or once the
// forwarding node says by RPC that it will not withdraw the request. After that, the request is
// repeated only if the receiver refuses it. The handler runs as a callback of the ownership, so a
// handover waits for it.
//
// The handler sees the request as it reached the forwarding node. Whatever the extra hop changes,
// such as the client's address, travels in a header. That header is signed with a key that the
// receiving process hands out only on its RPC port, and is accepted once. Nodes of release 0.1.0
// neither send nor read the header.
//
// That header is of no use if it is too large for the receiver's server, or if a transport or proxy
// changes the URI that it is signed for. A request therefore also carries a short signed reference. With
// the reference, the receiver fetches the same data by RPC, which succeeds only while the attempt waits
// for its response. Nodes of release 0.2.0 get no reference, and closed nodes send none. A rejected
// request is then signed again for the URI that the transport has sent.
//
// A refusal closes its connection, because the body was withheld. For a while after a refusal, the
// forwarding node therefore asks by RPC before each attempt. The answer only saves attempts, and
// never admits a request. If the peer cannot be asked, the keys that it has refused share a backoff.
// A peerLimiter bounds the attempts that a peer has not accepted.
//
// The signature covers the method, the URI, the shard and the origin, but neither the body nor the
// other headers. Whoever reads a request's internal headers can pose as its client once, until the
// signature is used or has expired. A node without the tag refuses unsigned requests that claim to be
// forwarded, while a tagged node runs them with the address of their own connection. On an unsecured
// cluster port, anyone can get the key.
package httpproxy
