//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/fence"
)

// A process reads one order per line and answers each order with a report.
type (
	order struct {
		Do  string // one of the do constants
		URL string // the account's URL
		Add int    // the amount to deposit
	}
	report struct {
		Addr    string     // after startup: the node's address
		Token   node.Token // the lock's fencing token
		Balance int        // the balance that was read or is to be written
		Seen    uint64     // the bank's highest token if it rejected the write, otherwise 0
		Lost    bool       // after the write: whether the lock reports that it is lost
		Err     string     // why the order failed
	}
)

// Kinds of orders.
const (
	doPrepare = "prepare" // take the lock, read the balance, and build the write request
	doWrite   = "write"   // send that request
	doUnlock  = "unlock"
)

// client is a process that makes deposits.
type client struct {
	node    *node.Node
	lock    *node.Lock
	request *http.Request
}

// runClient runs one process of the example. It returns when its input ends, so that the process
// cannot outlive its parent.
func runClient(p *procs.Program, in io.Reader, out io.Writer) error {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	orders, bad := make(chan order), make(chan error, 1)
	go func() { // stops when the input ends or the process exits
		defer end()
		defer close(orders)
		bad <- readOrders(ctx, in, orders)
	}()
	conf := node.Config{Name: p.Name, Dir: p.Dir, Bind: p.Bind, SessionTTL: lease * unit, Replicas: 1}
	if p.Join == nil {
		conf.Bootstrap, conf.Shards = 1, 1 // a one-node cluster; use three nodes in production
	} else {
		conf.Join, conf.NoReplicas = p.Join, true // so that a paused client blocks no other node
	}
	n, err := node.Open(ctx, conf)
	if err != nil {
		return fmt.Errorf("open %s: %w", p.Name, err)
	}
	defer n.Close()
	if err := n.Ready(ctx); err != nil {
		return fmt.Errorf("wait for %s: %w", p.Name, err)
	}
	answers := json.NewEncoder(out)
	if err := answers.Encode(report{Addr: n.Addr()}); err != nil {
		return err
	}
	x := &client{node: n}
	for o := range orders {
		r, err := x.obey(ctx, o)
		if err != nil {
			r.Err = err.Error()
		}
		if err := answers.Encode(r); err != nil {
			return err
		}
	}
	return <-bad
}

func readOrders(ctx context.Context, in io.Reader, orders chan<- order) error {
	for d := json.NewDecoder(in); ; {
		var o order
		switch err := d.Decode(&o); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read orders: %w", err)
		}
		select {
		case orders <- o:
		case <-ctx.Done():
			return nil
		}
	}
}

func (x *client) obey(ctx context.Context, o order) (report, error) {
	switch o.Do {
	case doPrepare:
		return x.prepare(ctx, o)
	case doWrite:
		return x.write()
	case doUnlock:
		if err := x.lock.Unlock(ctx); err != nil && !errors.Is(err, node.ErrLost) { // a lost lock is already free
			return report{}, err
		}
		return report{}, nil
	}
	return report{}, fmt.Errorf("order %q: %w", o.Do, errors.ErrUnsupported)
}

// prepare acts as a careful client: it takes the lock, and checks that it still holds the lock
// before writing.
func (x *client) prepare(ctx context.Context, o order) (r report, err error) {
	x.lock, err = x.node.Shard("account").Lock(ctx, "account", nil)
	if err != nil {
		return r, err
	}
	r.Token = x.lock.Token()
	r.Balance, err = x.read(ctx, o.URL)
	if err != nil {
		return r, err
	}
	write := o.URL + "?" + url.Values{"balance": {strconv.Itoa(r.Balance + o.Add)}}.Encode()
	x.request, err = http.NewRequestWithContext(ctx, http.MethodPut, write, http.NoBody)
	if err != nil {
		return r, err
	}
	fence.SetToken(x.request, uint64(x.lock.Token()))
	return r, x.lock.Check()
}

// write sends the prepared request. The lock was checked earlier, so a pause just before the write
// is dangerous.
func (x *client) write() (r report, err error) {
	resp, err := http.DefaultClient.Do(x.request)
	if err != nil {
		return r, err
	}
	defer resp.Body.Close()
	r.Token, r.Lost = x.lock.Token(), errors.Is(x.lock.Check(), node.ErrLost)
	if stale, ok := errors.AsType[*fence.StaleError](fence.Refused(resp)); ok {
		r.Seen = stale.Seen
	} else if resp.StatusCode != http.StatusOK {
		return r, fmt.Errorf("write: %s", resp.Status)
	}
	return r, nil
}

func (x *client) read(ctx context.Context, url string) (balance int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	fence.SetToken(r, uint64(x.lock.Token()))
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = fmt.Fscan(resp.Body, &balance)
	return balance, err
}
