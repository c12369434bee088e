package entity

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// A batch with this many separate records, or bytes of them, takes no more calls. Its transaction
// then stays within the limits of node.Txn.
const (
	maxBatchRecords = 100
	maxBatchBytes   = 200 << 10
)

// A batch is a group of answers that share a write, or a read if none of them changed the record.
type batch struct {
	changes  int
	records  []node.Op // write the results and messages that have records of their own
	bytes    int       // of those records
	sent     []*pb.Message
	receipts bool // the batch adds or removes receipts, which a backup forbids

	done chan struct{} // closed once err is set
	err  error
}

func (b *batch) put(name string, m message, ttl time.Duration) {
	value := marshalStored(m)
	b.records = append(b.records, node.PutOp(name, value, &node.PutOptions{TTL: ttl}))
	b.bytes += len(name) + len(value)
}

// lacksRoom reports whether further records need another batch. b may be nil.
func (b *batch) lacksRoom(records, bytes int) bool {
	if b == nil || len(b.records) == 0 {
		return false
	}
	return len(b.records)+records > maxBatchRecords || b.bytes+bytes > maxBatchBytes
}

func (b *batch) await(ctx context.Context) error {
	select {
	case <-b.done: // A known outcome counts even if ctx has ended.
		return b.err
	default:
	}
	select {
	case <-b.done:
		return b.err
	case <-ctx.Done():
		return fmt.Errorf("%w: the entity's shard has not answered", node.ErrUnknown)
	}
}
