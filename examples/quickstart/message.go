//go:build unix

package main

import (
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// Kinds of reports. A process prints one JSON object per line on stdout.
const (
	isOpen    = "open"    // the node listens at Addr
	isReady   = "ready"   // joined, caught up, every shard has an owner; or Err
	owns      = "owns"    // Shard's job has started under Token; Billed were already billed
	lost      = "lost"    // Shard's job under Token was canceled because of Err
	charged   = "charged" // Customer was billed under Token
	refused   = "refused" // the ledger refused a charge of Customer under Token
	isHeld    = "held"    // about to charge Customer, and waiting for doGoOn
	isStill   = "still"   // not writing anything, and waiting for doGoOn
	wrote     = "wrote"   // the put of Key was acknowledged; or Err
	read      = "read"    // Key has Value; or Err
	hasFailed = "failed"  // the node cannot continue because of Err
)

// A report is a message from a process. Its kind determines which fields are set.
type report struct {
	Kind     string     `json:"kind"`
	Addr     string     `json:"addr,omitempty"`
	Shard    int        `json:"shard,omitempty"`
	Token    node.Token `json:"token,omitempty"`
	Customer string     `json:"customer,omitempty"`
	Billed   []string   `json:"billed,omitempty"`
	Key      string     `json:"key,omitempty"`
	Value    string     `json:"value,omitempty"`
	Err      string     `json:"err,omitempty"`
	NoQuorum bool       `json:"noQuorum,omitempty"` // Err is node.ErrNoQuorum
	Unknown  bool       `json:"unknown,omitempty"`  // Err is node.ErrUnknown

	from *procs.Member // the sender; set by the receiver
}

// Kinds of orders. A process reads one JSON object per line from stdin, and exits when stdin ends.
const (
	doBill     = "bill"      // charge those of the first Customers customers in owned shards
	doAwait    = "await"     // report when ready
	doHoldNext = "hold-next" // report held instead of writing the next charge, and wait for go-on
	doStill    = "still"     // finish what is being written, report still, and wait for go-on
	doGoOn     = "go-on"
	doPut      = "put" // write Value under Key into the cluster's config
	doGet      = "get" // read Key
)

// An order is a command to a process.
type order struct {
	Do        string `json:"do"`
	Customers int    `json:"customers,omitempty"`
	Key       string `json:"key,omitempty"`
	Value     string `json:"value,omitempty"`

	Within time.Duration `json:"within,omitempty"` // put and get give up after this time
}
