package entity

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A progress finds out which messages of a delivery have taken effect. If a handler hangs, no reply
// tells of the messages before it. They would stay listed, and an operator might repeat them. So without
// a reply, the sender reads the receipts from the receiver's shard.
type progress struct {
	pair     *pair
	shard    *node.Shard // of the receiver
	messages []*pb.Message
	done     int // how many of the messages have taken effect
}

// exchange sends the delivery, and watches it if it is slow.
func (g *progress) exchange(ctx context.Context, to target, q *pb.Request) (*pb.Reply, error) {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	timer := time.AfterFunc(slowAfter, func() { // Stops with ctx.
		defer close(watched)
		defer cancel()
		g.watch(ctx)
	})
	defer func() {
		cancel()
		if !timer.Stop() {
			<-watched
		}
	}()
	return exchange(ctx, methodOf(g.pair.to.kind, nil), to, g.pair.to.key, q)
}

// watch returns when ctx ends, or when an operator has discarded the message that the delivery waits for.
func (g *progress) watch(ctx context.Context) {
	for round, nextRead := 1, 1; ctx.Err() == nil; round++ {
		if round == nextRead && g.done < len(g.messages)-1 {
			nextRead *= 2
			_ = g.readReceipts(ctx) // A later round repeats a failed read.
		}
		if g.pair.discarded.Load() && g.done < len(g.messages) {
			if gone, _ := hasCompleted(ctx, g.pair.outbox.t.n, g.messages[g.done].Origin); gone {
				return
			}
		}
		syncx.Sleep(ctx, slowAfter)
	}
}

// readReceipts advances past the last message that has a receipt. The messages take effect in order.
func (g *progress) readReceipts(ctx context.Context) error {
	to, record := g.pair.to, &pb.Record{}
	if _, err := readStored(ctx, g.shard, keyspace.SpaceOf(to.kind).State(to.key), record); err != nil {
		return err
	}
	for i, m := range slices.Backward(g.messages) {
		if hasReceipt(record, m.Origin) {
			g.advanceTo(i + 1)
			break
		}
	}
	return nil
}

func (g *progress) advanceTo(done int) {
	t := g.pair.outbox.t
	if done > g.done {
		t.messages.ok.Add(uint64(done - g.done))
		t.dispatcher.remover.remove(t.shard.ID(), g.messages[g.done:done])
		g.done = done
	}
}
