// Package memnet is an in-memory transport with fault injection, for tests only. It has no sockets
// and no goroutines of its own. It waits only on condition variables, channels and timers, so it
// runs in virtual time in a testing/synctest bubble.
//
// This package supports the tests of package node. Any release may change it. Applications use
// package nodetest.
//
// A Network holds endpoints and the state of the paths between them. A fault names addresses as
// they were given to or returned by Listen, and applies to one direction unless documented
// otherwise. It takes effect at one instant, also on existing connections. It lasts until it is
// healed, even across a Close and a new Listen of the address.
//
// # Behaviour
//
// Streams behave like TCP. They keep their order and lose nothing: data that is affected by a cut,
// a hold or loss is delivered once the path is open, unless the connection was reset. A writer
// blocks after 256 KiB if its peer does not read or its path is cut. When an endpoint closes, its
// peers read the data in flight and then io.EOF, which also does not cross a cut. A dial to an
// address without a listener is refused. A dial across a cut waits until the cut is healed or the
// context ends.
//
// Packets behave like UDP. They vanish in a cut or through loss, may be reordered by jitter, and
// are dropped when the receiver's queue is full.
//
// Only Hold affects an endpoint's traffic to itself.
package memnet
