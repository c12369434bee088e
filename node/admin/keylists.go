package admin

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// afterReserved is the first key after all keys with reservedPrefix.
const afterReserved = "oarlock0"

// serviceRecords is the dashboard's list of keys. Unless the request asks for the library's records, it
// reads around them, because they may be millions.
func (c *call) serviceRecords() (Page[Record], error) {
	prefix, limit := c.query.Get("prefix"), c.limit()
	if c.flag("library") || reserved(prefix+"/") || !strings.HasPrefix(reservedPrefix, prefix) {
		return c.records()
	}
	return listing[node.Record, Record]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.Record, error] {
			from := after + "\x00"
			return func(yield func(node.Record, error) bool) {
				for _, o := range []node.ListOptions{{From: min(from, reservedPrefix), To: reservedPrefix}, {From: max(from, afterReserved)}} {
					o.Limit, o.KeysOnly = limit+1, true
					for r, err := range listRecords(ctx, s, prefix, o) {
						if !yield(r, err) {
							return
						}
					}
				}
			}
		},
		convert: func(shard int, r node.Record) (Record, bool) { return recordOf(shard, r, false), true },
	}.page(c)
}

// entityKeys lists the records of a kind's entities, under the keys of the entities.
func (c *call) entityKeys() (Page[Record], error) {
	kind := c.required("kind")
	if c.err != nil {
		return Page[Record]{}, c.err
	}
	kinds, err := entity.Kinds(c.ctx(), c.node)
	if err != nil {
		return Page[Record]{}, err
	}
	if !slices.ContainsFunc(kinds, func(k entity.KindInfo) bool { return k.Name == kind }) {
		return Page[Record]{}, fmt.Errorf("%w: there is no kind %s", node.ErrNotFound, quote(kind))
	}
	states := keyspace.SpaceOf(kind).State("")
	return listing[node.Record, Record]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.Record, error] {
			return listRecords(ctx, s, states+c.query.Get("prefix"), node.ListOptions{From: states + after + "\x00", KeysOnly: true})
		},
		convert: func(shard int, r node.Record) (Record, bool) {
			r.Key = strings.TrimPrefix(r.Key, states)
			return recordOf(shard, r, false), r.TTL == 0 // Only the record of a deleted entity has a TTL.
		},
	}.page(c)
}
