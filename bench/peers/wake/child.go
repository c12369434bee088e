//go:build linux

package main

import (
	"context"
	"math/rand/v2"
	"runtime/pprof"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
)

const (
	childMode = "child"
	// connections is the size of a process's pool. Six pools and river's listeners fit PostgreSQL's default of 100.
	connections = 12
)

type request struct {
	Op         string
	Contestant contestant
	Index      int
	Settings   settings
	Number     int // of an event
	Callers    int
	Until      time.Time
}

type reply struct {
	Committed time.Time
	Count     int
	Handled   []handling
}

type event struct {
	Tenant string
	Number int
}

// A handling is a call of the handler. All processes have the same clock.
type handling struct {
	Number int
	At     time.Time
}

// A dispatcher is one contestant in one process.
type dispatcher interface {
	insert(ctx context.Context, tx pgx.Tx, e event) error
	afterCommit(ctx context.Context, e event) error
}

type child struct {
	db          *pgxpool.Pool
	node        *node.Node // nil in the processes of river
	dispatchers map[contestant]dispatcher

	mu      sync.Mutex // guards handled
	handled map[contestant][]handling
}

// serve answers requests until the standard input ends. It leaves closing to the exit.
func serve(ctx context.Context) error {
	defer pprof.StopCPUProfile()
	c := &child{dispatchers: map[contestant]dispatcher{}, handled: map[contestant][]handling{}}
	return proc.Serve(func(q request) (r reply, err error) {
		switch q.Op {
		case "open":
			err = c.open(ctx, q)
		case "post":
			r.Committed, err = c.post(ctx, q.Contestant, q.Number)
		case "load":
			r.Count, err = c.load(ctx, q)
		case "collect":
			r.Handled = c.collect(q.Contestant)
		case "revisions":
			r.Count, err = countRevisions(ctx, c.node)
		}
		return r, err
	})
}

func (c *child) open(ctx context.Context, q request) (err error) {
	if c.db == nil {
		config, err := pgxpool.ParseConfig(q.Settings.Database)
		if err != nil {
			return err
		}
		config.MaxConns = connections
		config.MinConns = connections
		c.db, err = pgxpool.NewWithConfig(ctx, config)
		if err != nil {
			return err
		}
	}
	handle := func(e event) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.handled[q.Contestant] = append(c.handled[q.Contestant], handling{e.Number, time.Now()})
	}
	if q.Contestant.Tenants == 0 {
		c.dispatchers[q.Contestant], err = startRiver(ctx, c.db, q.Contestant, handle)
		return err
	}
	if c.node == nil {
		c.node, err = openNode(ctx, q.Settings, q.Index)
		if err != nil {
			return err
		}
	}
	c.dispatchers[q.Contestant], err = startTasks(ctx, c.node, c.db, q.Contestant, handle)
	return err
}

// post commits an event for a random tenant, and returns when the commit began.
func (c *child) post(ctx context.Context, to contestant, number int) (committed time.Time, _ error) {
	d, e := c.dispatchers[to], event{Tenant: strconv.Itoa(rand.N(max(to.Tenants, 1))), Number: number}
	err := pgx.BeginFunc(ctx, c.db, func(tx pgx.Tx) error {
		err := d.insert(ctx, tx, e)
		committed = time.Now()
		return err
	})
	if err != nil {
		return committed, err
	}
	return committed, d.afterCommit(ctx, e)
}

func (c *child) load(ctx context.Context, q request) (int, error) {
	var posted atomic.Int64
	err := proc.Together(q.Callers, func(int) error {
		for time.Now().Before(q.Until) {
			if _, err := c.post(ctx, q.Contestant, 0); err != nil {
				return err
			}
			posted.Add(1)
		}
		return nil
	})
	return int(posted.Load()), err
}

func (c *child) collect(of contestant) []handling {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer delete(c.handled, of)
	return c.handled[of]
}
