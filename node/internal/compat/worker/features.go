package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/limit"
)

// features are the entities, rate limits and CRDTs.
type features struct {
	banks   map[string]*bank.Operation // by kind
	limiter *limit.Limiter
	counter *crdt.Counter
}

// do executes an operation. "open-features" must have finished before any other begins.
func (f *features) do(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "open-features":
		return r, f.open(ctx, n, q)
	case "change-entity":
		kind, key, _ := strings.Cut(q.Key, "/")
		var c bank.Change
		if err := json.Unmarshal([]byte(cmp.Or(q.Value, "{}")), &c); err != nil {
			return r, err
		}
		if q.CallID != "" {
			return asJSON(f.banks[kind].CallWithID(ctx, key, q.CallID, c))
		}
		return asJSON(f.banks[kind].Call(ctx, key, c))
	case "entity":
		kind, key, _ := strings.Cut(q.Key, "/")
		return asJSON(entity.Inspect(ctx, n, kind, key))
	case "allow":
		return asJSON(f.limiter.Allow(ctx, q.Key, 1))
	case "count":
		return r, f.counter.Add(q.Key, 1)
	case "counter":
		return asJSON(f.counter.Value(q.Key), nil)
	}
	return r, fmt.Errorf("unknown operation %q", q.Op)
}

func (f *features) open(ctx context.Context, n *node.Node, q protocol.Request) (err error) {
	f.banks = map[string]*bank.Operation{}
	for _, name := range []string{bank.OnShards, bank.InPool} {
		kind, op, err := bank.Open(ctx, n, name)
		if err != nil {
			return err
		}
		f.banks[name] = op
		background(q, kind.Serve)
	}
	f.limiter, err = limit.New(n, "api", limit.Rate{Count: 100, Per: time.Second}, nil)
	if err == nil {
		f.counter, err = crdt.NewCounter(n, "visits", time.Hour, nil)
	}
	return err
}
