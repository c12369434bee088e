package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A service that stores a key under another shard key never sees the record in the key's own shard, which the
// commands use by default.

// hintTimeout limits a request that only serves a warning. Errors of such requests are ignored.
const hintTimeout = 2 * time.Second

// warnOfOtherShards warns if any shard has a record with the key, which the key's own shard lacks.
func (r *run) warnOfOtherShards(key string) {
	ctx, cancel := context.WithTimeout(r.ctx, hintTimeout)
	defer cancel()
	if page, err := r.client.FindRecords(ctx, key); err == nil && len(page.Items) > 0 {
		shards := shardsOf(page.Items)
		r.log.line("Warning: there is a record %v in %v, but this command used the key's own shard. To reach that record, add --shard %v, or --shard-key with the service's shard key.",
			key, base.ShardList(shards), shards[0])
	}
}

// checkOtherShards refuses to change a record in the key's own shard by default, while another shard has a
// record with the key or cannot say.
func (r *run) checkOtherShards(w admin.Where, key string) error {
	if w != (admin.Where{}) {
		return nil
	}
	others, err := ask(r, func(ctx context.Context) ([]int, error) { return r.findOtherShards(ctx, key) })
	if err != nil || len(others) == 0 {
		return err
	}
	return errors.New(string(text("nothing was changed: there is a record %v in %v, which is not the key's own shard: "+
		"add --shard %v, or --shard-key with the service's shard key", key, base.ShardList(others), others[0])))
}

// findOtherShards returns the shards that have a record with the key, except for the key's own shard.
func (r *run) findOtherShards(ctx context.Context, key string) ([]int, error) {
	page, err := r.client.FindRecords(ctx, key)
	if errors.Is(err, admin.ErrForbidden) { // A token that may only write must keep working.
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	shards := shardsOf(page.Items)
	for _, shard := range page.Unavailable { // Unlike the search, a read waits out a failover.
		_, err := r.client.Get(ctx, admin.Where{Shard: shard}, key)
		if err == nil {
			shards = append(shards, shard)
		} else if !errors.Is(err, node.ErrNotFound) {
			return nil, fmt.Errorf("cannot tell whether shard %d has the record, so add --shard or --shard-key: %w", shard, err)
		}
	}
	if len(shards) == 0 {
		return nil, nil
	}
	own, err := r.client.Get(ctx, admin.Where{}, key)
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return nil, err
	}
	return slices.DeleteFunc(shards, func(shard int) bool { return shard == own.Shard }), nil
}

func shardsOf(records []admin.Record) (shards []int) {
	for _, rec := range records {
		shards = append(shards, rec.Shard)
	}
	return shards
}
