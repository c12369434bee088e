package owner

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// deleteRange deletes any number of keys. Other writes to the range wait until it is empty.
func (c *coordinator) deleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	span := c.keyspace.Span(r.Key, r.RangeEnd)
	release, err := c.keyLatches.acquire(ctx, access{span: span})
	if err != nil {
		return nil, err
	}
	defer release()
	snapshot := c.keyspace.Snapshot()
	kvs, _, err := snapshot.Keys(ctx, span, node.ListOptions{KeysOnly: !r.PrevKv})
	if err != nil {
		return nil, err
	}
	response := &pb.DeleteRangeResponse{Header: &pb.ResponseHeader{}, Deleted: int64(len(kvs))}
	if r.PrevKv {
		response.PrevKvs = kvs
	}
	if err := checkSize(response); err != nil {
		return nil, err
	}
	if len(kvs) == 0 {
		response.Header.Revision, err = snapshot.Revision(ctx)
		return response, err
	}
	ops := c.deletionsOf(kvs)
	if len(ops) > store.MaxChanges {
		request, err := proto.Marshal(r)
		if err != nil {
			return nil, err
		}
		intent := c.keyspace.Deletions + rand.Text()
		ops = slices.Insert(ops, 0, node.PutOp(intent, request, nil))
		ops = append(ops, node.DeleteOp(intent))
	}
	response.Header.Revision, err = c.commitInSteps(ops)
	return response, err
}

// resumeDeletion latches the range of an unfinished deletion, and empties it in the background.
func (c *coordinator) resumeDeletion(intent node.Record) error {
	r, err := unmarshal[*pb.DeleteRangeRequest](intent.Value)
	if err != nil {
		return err
	}
	span := c.keyspace.Span(r.Key, r.RangeEnd)
	release, err := c.keyLatches.acquire(c.ctx, access{span: span})
	if err != nil {
		return err
	}
	c.tasks.Go(func() { // Stops when the range is empty, or with the coordinator.
		defer release()
		kvs, _, err := c.keyspace.Snapshot().Keys(c.ctx, span, node.ListOptions{KeysOnly: true})
		if err == nil {
			_, err = c.commitInSteps(append(c.deletionsOf(kvs), node.DeleteOp(intent.Key)))
		}
		c.stopOn(err)
	})
	return nil
}

func (c *coordinator) deletionsOf(kvs []*mvccpb.KeyValue) []node.Op {
	ops := make([]node.Op, len(kvs))
	for i, kv := range kvs {
		ops[i] = node.DeleteOp(c.keyspace.Keys + string(kv.Key))
	}
	return ops
}

// commitInSteps commits operations in as few revisions as possible, and returns the last revision.
// If it takes several, the first operation must store a record from which the next coordinator can
// finish the work, and the last operation must delete that record.
func (c *coordinator) commitInSteps(ops []node.Op) (revision int64, err error) {
	for step := range slices.Chunk(ops, store.MaxChanges) {
		begun := revision != 0
		revision, err = c.commit(step...)
		if err != nil && begun {
			c.stop(err)
			return 0, fmt.Errorf("%w: the deletion will be finished later: %w", node.ErrUnknown, err)
		} else if err != nil {
			return 0, err
		}
	}
	return revision, nil
}
