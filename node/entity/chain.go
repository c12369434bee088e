package entity

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
)

// maxChain is how many handlers may wait for each other in one chain of calls.
const maxChain = 64

type linkKey struct{}

// A link is the value in a handler's context that says which entities wait for the handler's calls.
type link struct {
	inv      *invocation
	draining <-chan struct{} // closed when a handover waits for the handler
	returned atomic.Bool     // the context has outlived its handler, which no longer waits for anything
}

// drainingOf returns the channel of the handler that makes a call, or nil outside a handler.
func drainingOf(ctx context.Context) <-chan struct{} {
	if l, ok := ctx.Value(linkKey{}).(*link); ok && !l.returned.Load() {
		return l.draining
	}
	return nil
}

// chainTo returns the entities that would wait for a call to the given entity.
func chainTo(ctx context.Context, kind, key string) ([][]byte, error) {
	l, ok := ctx.Value(linkKey{}).(*link)
	if !ok || l.returned.Load() {
		return nil, nil
	}
	chain, target := append(slices.Clone(l.inv.request.GetChain()), []byte(l.inv.kind+"/"+l.inv.key)), kind+"/"+key
	if i := slices.IndexFunc(chain, func(name []byte) bool { return string(name) == target }); i >= 0 {
		return nil, fmt.Errorf("%w: %q", ErrCycle, append(chain[i:], chain[i]))
	}
	if len(chain) >= maxChain {
		return nil, fmt.Errorf("%w: a chain of calls may have at most %d entities", node.ErrTooLarge, maxChain)
	}
	return chain, nil
}
