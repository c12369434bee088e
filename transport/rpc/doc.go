// Package rpc makes calls between nodes over a transport.Transport. A call is a short request with
// one answer, and many calls share one connection per peer. It is not a general RPC framework:
// methods are numbers, bodies are bytes, and there is no discovery, retry or load balancing. Only
// the callers know what is safe to repeat.
//
// This package implements package node. Any release may change it. Applications use package
// node.
//
// # Contract
//
// A failed Call says whether the handler may have run. After [ErrNotSent] it has not run and will
// not. After [ErrInterrupted] it may have run. A [*RemoteError] is the answer of a handler that
// ran. Nothing is ever sent twice.
//
// A Call ends with its context at the latest, whatever the peer or the network does. Its remaining
// time and its cancellation are passed to the handler's context. A connection that has received
// nothing for [Options.Dead] is closed, and replaced at the next call. Each side sends a ping every
// third of that time; see also [Options.Patient].
// A slow, overloaded or dead peer never delays calls to another peer.
//
// Calls are unordered. The requests of a connection run concurrently, each in its own goroutine, up
// to [Options.MaxInFlight]. Beyond that, the connection is not read and callers wait.
//
// Bodies are checked against [Options.MaxBody] before anything is allocated. Callers wait once a
// megabyte of requests is queued.
//
// # Wire format
//
// Each frame of package transport (length, CRC-32C) holds one message: a kind byte, the call's ID,
// and the fields of that kind. Both sides write everything that is queued at once. Kinds from 16 on
// are reserved for streams. An unknown kind breaks the connection, so a new kind needs a version
// that is agreed above this package.
package rpc
