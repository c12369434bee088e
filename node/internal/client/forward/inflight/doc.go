// Package inflight ends HTTP requests that must not go on. Package net/http leaves that to the
// handler, which may be blocked by a stalled client or may have hijacked the connection.
//
// A Request wraps the writer and the context of one request. It lasts until the handler has returned
// and a hijacked connection is closed. Two events end it early:
//
//   - An abort, when the request's key is lost or its task stops. The context is canceled at once, and
//     the connection ends after Grace. Only a response that has not begun by then can still be sent.
//   - A stop of the server, of which the node's Tracker learns. An event stream that answers a GET is then
//     aborted, and normally ends cleanly because its handler returns. A WebSocket gets a close frame.
//     Other responses are left to http.Server.Shutdown.
//
// Requests nest. A server may begin one around its middleware, and Forward another inside it.
package inflight
