// Package secure wraps a transport so that only members of one cluster can use it. Every connection
// is mutual TLS 1.3, and every packet is sealed with AES-256-GCM. docs/security.md has the threat
// model.
//
// This package implements package node. Any release may change it. Applications use package
// node.
//
// # Credentials
//
// A shared secret is enough. HKDF-SHA256 derives an Ed25519 certificate authority from it, and each
// process issues itself a certificate for a fresh key. These certificates are verified at a fixed
// date, so no wall clock decides whether they are valid.
//
// A process with several secrets is certified by the
// authority of each, so two processes connect whenever they have one secret in common.
//
// Alternatively, Config.Certificates supplies the user's own certificates.
//
// # Connections
//
// After the TLS handshake the dialler sends a hello, and the acceptor answers with its own. The
// hello names the protocol, the sender's address, and its boot: a random number that identifies
// the process. Dial returns only after the answer. In TLS 1.3 the client's handshake completes
// before the server has judged the client, so without the answer a refused call would look like one
// whose outcome is unknown.
//
// Close never blocks, because it sends no close_notify alert. A reader therefore cannot tell a
// closed connection from a truncated one; all protocols above this package frame their messages.
// As with any TLS connection, a write that times out breaks the stream. transport.WriteSteadily
// tolerates a slow peer without such a timeout.
//
// # Packets
//
// The first packet to an address starts a short TLS connection, and waits in a small queue. Both
// ends derive one packet key for each direction from that connection's TLS exporter (RFC 8446,
// section 7.5), bound to the address and boot of the sender and of the addressee. Such a pair of
// keys is a session. Each packet carries a counter, which is its nonce, and the receiver accepts
// each counter once. Sessions exist only in the memory of the two processes, so a packet cannot be
// replayed to another node, to its sender, or to a restarted addressee.
//
// A session is replaced after half an hour, and when any connection shows that the peer restarted.
//
// # Plaintext peers
//
// With Config.AllowPlaintext the transport also serves plaintext, and falls back to it for peers
// that close the connection instead of answering a TLS handshake. That lets a running cluster adopt
// a secret node by node. It protects nothing until AllowPlaintext is removed again.
package secure
