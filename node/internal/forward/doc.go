// Package forward runs an HTTP request on the node that owns the shard of its key.
//
// The handler runs at most once per request. The forwarding node holds the body back until the
// receiver, having checked that it owns the shard, asks for it. Until then the request can be
// withdrawn and sent elsewhere. Once the body was read, the request is never repeated. The handler
// runs as a callback of the ownership, so a handover waits for it.
package forward
