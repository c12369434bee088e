package cli

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
)

// hintTimeout limits a request that only serves a warning. Errors of such requests are ignored: the token
// may not allow reads.
const hintTimeout = 2 * time.Second

// created reports whether a put has created its record.
func (r *run) created(key string, written admin.Written) bool {
	ctx, cancel := context.WithTimeout(r.ctx, hintTimeout)
	defer cancel()
	page, err := r.client.Records(ctx, admin.Query{Where: admin.Where{Shard: written.Shard}, Prefix: key, Limit: 1})
	return err == nil && len(page.Items) == 1 && page.Items[0].Create == written.Revision
}

// warnOfOtherShards warns if shards other than used have a record with the key. A service that stores the
// key under another shard key never sees the record in the key's own shard.
func (r *run) warnOfOtherShards(key string, used int) {
	ctx, cancel := context.WithTimeout(r.ctx, hintTimeout)
	defer cancel()
	page, err := r.client.FindRecords(ctx, key)
	if err != nil {
		return
	}
	var others []int
	for _, rec := range page.Items {
		if rec.Shard != used {
			others = append(others, rec.Shard)
		}
	}
	if len(others) > 0 {
		r.log.line("Warning: there is a record %v in %v, but this command used the key's own shard. To reach that record, add --shard %v, or --shard-key with the service's shard key.",
			key, base.ShardList(others), others[0])
	}
}
