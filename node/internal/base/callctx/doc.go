// Package callctx provides the context of a public call. The context ends with the caller's
// context, with the node, or after the default timeout.
//
// Most calls return long before any of these. A Call therefore creates its channel and timer only
// when they are asked for, and the hot path waits on Ends instead. The commit queue and the request
// batcher recognize a Call by its type: wrapping it in another context is correct, but silently
// turns off their fast paths.
package callctx
