//go:build unix

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// childConfig holds the flags of one child process.
type childConfig struct {
	*procs.Program
	ledger   string
	secret   string // the path of the secret file
	unfenced bool
}

// worker is one process of the example: a node and the billing job that runs on it.
type worker struct {
	node   *node.Node
	ledger *ledger
	due    *due
	life   context.Context // ends when the process is told to end

	writing sync.Mutex    // held around ledger writes, so that no pause holds the file lock
	holding chan struct{} // has an element if the next charge must wait
	goOn    chan struct{} // has an element if the waiting goroutine may continue

	say func(report)
}

// runChild runs one process of the example. It returns when its input ends, so that the process
// cannot outlive its parent.
func runChild(c childConfig, in io.Reader, out io.Writer) error {
	life, end := context.WithCancel(context.Background())
	defer end()
	secret, err := node.ReadSecret(c.secret)
	if err != nil {
		return err
	}
	n, err := node.Open(life, node.Config{
		Name: c.Name, Dir: c.Dir, Bind: c.Bind, Join: c.Join, Bootstrap: 3,
		ClusterName: "billing", Secret: secret,
	})
	if err != nil {
		return fmt.Errorf("open %s: %w", c.Name, err)
	}
	w := &worker{
		node: n, ledger: &ledger{path: c.ledger, by: c.Name, fenced: !c.unfenced}, due: newDue(), life: life,
		holding: make(chan struct{}, 1), goOn: make(chan struct{}, 1), say: procs.Teller[report](out),
	}
	w.say(report{Kind: isOpen, Addr: n.Addr()})

	var running sync.WaitGroup
	running.Go(func() { _ = n.Own(life, nil, w.billShard) }) // stops when life ends, its only error
	running.Go(w.watchNode)                                  // stops when life or the node ends
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var o order
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			w.say(report{Kind: hasFailed, Err: err.Error()})
			break
		}
		if !w.obey(o) {
			running.Go(func() { w.call(o) }) // stops when the call is answered or life ends
		}
	}
	end()
	running.Wait()
	return n.Close()
}

func (w *worker) watchNode() {
	select {
	case <-w.node.Done():
		w.say(report{Kind: hasFailed, Err: fmt.Sprint(w.node.Err())})
	case <-w.life.Done():
	}
}

// obey carries out the orders that do not block, in the sequence of their arrival. It returns false
// for any other order.
func (w *worker) obey(o order) bool {
	switch o.Do {
	case doBill:
		w.due.set(o.Customers)
	case doHoldNext:
		w.holding <- struct{}{}
	case doGoOn:
		w.goOn <- struct{}{}
	default:
		return false
	}
	return true
}

// call carries out an order that may block, and reports the result.
func (w *worker) call(o order) {
	ctx, cancel := context.WithTimeout(w.life, o.Within)
	defer cancel()
	switch o.Do {
	case doAwait:
		w.say(failed(report{Kind: isReady}, w.node.Ready(w.life)))
	case doStill:
		w.writing.Lock()
		w.wait(report{Kind: isStill})
		w.writing.Unlock()
	case doPut:
		_, err := w.node.Shard(o.Key).Put(ctx, o.Key, []byte(o.Value), nil)
		w.say(failed(report{Kind: wrote, Key: o.Key, Value: o.Value}, err))
	case doGet:
		rec, err := w.node.Shard(o.Key).Get(ctx, o.Key)
		w.say(failed(report{Kind: read, Key: o.Key, Value: string(rec.Value)}, err))
	}
}

func failed(r report, err error) report {
	if err != nil {
		r.Err, r.NoQuorum, r.Unknown = err.Error(), errors.Is(err, node.ErrNoQuorum), errors.Is(err, node.ErrUnknown)
	}
	return r
}

// window is the point between the check and the write where the scenario may pause the process.
func (w *worker) window(r report) {
	select {
	case <-w.holding:
		w.wait(r)
	default:
	}
}

func (w *worker) wait(r report) {
	w.say(r)
	select {
	case <-w.goOn:
	case <-w.life.Done():
	}
}

// due is the number of customers to bill. It grows while the jobs run.
type due struct {
	mu        sync.Mutex // guards the fields below
	customers int
	more      chan struct{} // closed when customers changes
}

func newDue() *due { return &due{more: make(chan struct{})} }

func (d *due) get() (customers int, more <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.customers, d.more
}

func (d *due) set(customers int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.customers = max(d.customers, customers)
	close(d.more)
	d.more = make(chan struct{})
}
