// Package mux carries many streams of messages over one connection.
//
// Only the dialing side of a Conn opens streams. The first message opens a Stream, and a last message
// ends both of its directions, so a short exchange takes one frame each way. Frames that are queued at
// the same time share a write.
//
// Each direction of a stream has a window, and the sender waits while the receiver has that many bytes
// unread. The Conn therefore reads every frame at once, and a stalled stream delays no other. A window
// grows while its reader waits for data, within a budget for the whole connection.
//
// Either side may drain the connection. The dialing side then opens no more streams, and closes the
// connection after the last. No stream is lost on its way, because the other side keeps reading.
package mux
