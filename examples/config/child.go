//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// Kinds of reports. A process prints one JSON object per line on stdout.
const (
	isOpen   = "open"   // the node listens at Addr
	has      = "has"    // the flags are Flags at Revision; Err says why the record is unusable
	told     = "told"   // the watch delivered the change at Revision
	answered = "answer" // the answer to an order
	broken   = "broken" // the process cannot continue because of Err
)

type report struct {
	Kind      string
	Addr      string        `json:",omitempty"`
	Flags     Flags         `json:",omitzero"`
	Revision  node.Revision `json:",omitempty"`
	Customers int           `json:",omitempty"` // how many of 100 get the new checkout
	Owner     string        `json:",omitempty"` // the owner of the flags' shard
	History   []change      `json:",omitempty"` // oldest first
	Err       string        `json:",omitempty"`
	BadValue  bool          `json:",omitempty"` // Err is node.ErrBadValue
	Conflict  bool          `json:",omitempty"` // Err is node.ErrConflict
}

// A change is one entry in the record's history.
type change struct {
	Revision node.Revision
	At       time.Time
	Value    string
}

// Kinds of orders. A process reads one JSON object per line from stdin.
const (
	doSet    = "set"     // write Flags
	doSwap   = "swap"    // write Flags if the record is still at revision Old
	doUpdate = "update"  // add Flags' percentage to the current one, and set its banner if any
	doSetRaw = "set-raw" // write Raw without validation
	doAsk    = "ask"     // report the shard's owner and the record's history
)

type order struct {
	Do    string
	Flags Flags         `json:",omitzero"`
	Old   node.Revision `json:",omitempty"`
	Raw   string        `json:",omitempty"`
}

func failed(r report, err error) report {
	if err != nil {
		r.Err, r.BadValue, r.Conflict = err.Error(), errors.Is(err, node.ErrBadValue), errors.Is(err, node.ErrConflict)
	}
	return r
}

// runChild runs one process of the example. It returns when its input ends, so that the process
// cannot outlive its parent.
func runChild(p *procs.Program, in io.Reader, out io.Writer) error {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	n, err := node.Open(ctx, node.Config{Name: p.Name, Dir: p.Dir, Bind: p.Bind, Join: p.Join, Bootstrap: 3, Shards: 1})
	if err != nil {
		return fmt.Errorf("open %s: %w", p.Name, err)
	}
	say := procs.Teller[report](out)
	say(report{Kind: isOpen, Addr: n.Addr()})
	var running sync.WaitGroup
	running.Go(func() { // stops with ctx
		if err := serve(ctx, n, say); err != nil && ctx.Err() == nil {
			say(failed(report{Kind: broken}, err))
		}
	})
	flags := flagsOf(n)
	for d := json.NewDecoder(in); ; {
		var o order
		if err := d.Decode(&o); err != nil {
			break // the input has ended
		}
		r, err := obey(ctx, n, flags, o)
		say(failed(r, err))
	}
	end()
	running.Wait()
	return n.Close()
}

// serve runs the shop until ctx ends.
func serve(ctx context.Context, n *node.Node, say func(report)) error {
	if err := n.Ready(ctx); err != nil {
		return err
	}
	s, err := openShop(ctx, n)
	if err != nil {
		return err
	}
	var telling sync.WaitGroup
	telling.Go(func() { s.watchLive(ctx, say) }) // stops with ctx
	defer telling.Wait()
	return s.watchAll(ctx, say)
}
