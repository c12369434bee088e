package task

import (
	"context"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A holder that has yet to notice the end of its hold gets neither a token nor the lock of a key. A
// new holder under the same hold releases the grants of its predecessor.
func TestHolder_Guards(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, shard := t.Context(), c.Node(0).ShardAt(1)
		lock := func(name string) *node.Lock {
			l, err := shard.Lock(ctx, name, nil)
			harness.WantErr(t, name, err, nil)
			return l
		}
		r := &runner{runCall: &runCall{localSet: openLocal(c.Node(0), "tenants")}}
		r.placer = shardPlacer{groupPlacer{r}}
		m, hold := newMirror(r, shard), lock("hold")
		m.gate = lock("gate")
		newHolder := func() *holder {
			h := &holder{scope: scope{hold: hold}, runner: r, mirror: m, lose: func() {}}
			harness.WantErr(t, "the first grant", h.renewToken(ctx), nil)
			return h
		}
		former, h := newHolder(), newHolder()
		_, err := shard.Guarded(former.tokens.current.Load()).Put(ctx, "cursor", nil, nil)
		harness.WantErr(t, "a write in the former holder's grant", err, node.ErrFenced)

		s := &supervisor{holder: h, key: "a"}
		s.current = &run{supervisor: s}
		s.current.ctx, s.current.cancel = context.WithCancelCause(ctx)
		h.supervisors = map[string]*supervisor{s.key: s}
		unlock(hold)
		harness.WantErr(t, "a token after the hold", h.renewToken(ctx), node.ErrFenced)
		harness.WantErr(t, "a key's lock after the hold", h.lockKeys(ctx), node.ErrFenced)
	})
}
