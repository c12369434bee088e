package entity

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// releaseInterval is how often an ownership checks whether the causes of its kept results have completed.
const releaseInterval = time.Minute

// origin returns the part of an Origin that names one of the ownership's entities.
func (t *ownership) origin(key string) *pb.Origin {
	o := &pb.Origin{Kind: t.name, Key: []byte(key)}
	if t.placement.Shards != 0 {
		o.Shard = uint32(t.shard.ID())
	}
	return o
}

func shardOf(n *node.Node, o *pb.Origin) *node.Shard {
	if o.Shard != 0 {
		return n.ShardAt(int(o.Shard))
	}
	return n.Shard(string(o.Key))
}

// messageID returns an ID by which the messages of a sender and a receiver sort in their order.
func messageID(o *pb.Origin) string { return fmt.Sprintf("%016x%016x", o.Sent, o.Nonce) }

func messageName(o *pb.Origin) string {
	return keyspace.SpaceOf(o.Kind).Outbox(int(o.Bucket)) + messageID(o) + "/" + string(o.Key)
}

func originsOf(messages []*pb.Message) (all []*pb.Origin) {
	for _, m := range messages {
		all = append(all, m.Origin)
	}
	return all
}

// hasCompleted reports whether a message or an alarm is no longer stored, so that no new attempt can
// begin. It returns false with an error.
func hasCompleted(ctx context.Context, n *node.Node, o *pb.Origin) (bool, error) {
	if o.Alarm != nil {
		r := &pb.Record{}
		_, err := readStored(ctx, shardOf(n, o), keyspace.SpaceOf(o.Kind).State(string(o.Key)), r)
		return err == nil && !bytes.Equal(r.Alarm.GetId(), o.Alarm), err
	}
	_, err := shardOf(n, o).Get(ctx, messageName(o))
	if isAbsent(err) {
		return true, nil
	}
	return false, err
}

// haveCompleted calls hasCompleted for all origins at once, and returns the first error.
func haveCompleted(ctx context.Context, n *node.Node, origins []*pb.Origin) ([]bool, error) {
	completed := make([]bool, len(origins))
	var reads errgroup.Group
	for i, o := range origins {
		reads.Go(func() (err error) { // Stops with the read.
			completed[i], err = hasCompleted(ctx, n, o)
			return err
		})
	}
	return completed, reads.Wait()
}

// releaseResults gives a TTL to the kept results whose causes have completed. An alarm or a message
// can repeat its calls after any time, so their results have no TTL before that.
func (t *ownership) releaseResults() error {
	var releases errgroup.Group
	releases.SetLimit(indexPage)
	prefix := t.keys.Kept(t.schedule.bucket)
	for r, err := range records(t.life, t.shard, prefix, endOf(prefix), indexPage) {
		if err != nil {
			return errors.Join(err, releases.Wait())
		}
		if id, key, _ := strings.Cut(r.Key[len(prefix):], "/"); t.contains(key) {
			t.hasKept.Store(true)
			releases.Go(func() error { return t.releaseResult(r, t.keys.Result(id, key)) }) // Stops with the ownership.
		}
	}
	return releases.Wait()
}

func (t *ownership) releaseResult(keeper node.Record, name string) error {
	cause := &pb.Origin{}
	if err := cmp.Or(unmarshalStored(keeper, cause), t.awaitResume(t.life)); err != nil {
		return err
	}
	if completed, err := hasCompleted(t.life, t.n, cause); !completed {
		return err
	}
	txn := node.Txn{If: []node.Cond{node.ModIs(keeper.Key, keeper.Mod), node.KeyAbsent(keyspace.Pause)}, Then: []node.Op{node.DeleteOp(keeper.Key)}}
	if r, err := t.shard.Get(t.life, name); err == nil {
		txn.Then = append(txn.Then, node.PutOp(name, r.Value, &node.PutOptions{TTL: t.opts.KeepResults}))
	} else if !isAbsent(err) {
		return err
	}
	result, err := t.shard.Txn(t.life, txn)
	if !result.Succeeded {
		t.pause().suspected.Store(true)
	}
	return err
}
