package admin

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// reservedPrefix begins the keys of packages such as cron. Changing those records can make a
// schedule run again, so it needs PermOperate as well.
const reservedPrefix = keyspace.Prefix

// livePatience is how long the answer to a put waits for the Live values to see the record.
const livePatience = time.Second

// A Record is an entry in a shard's key-value store; see [node.Record].
type Record struct {
	Shard     int           `json:"shard"`
	Key       Text          `json:"key"`
	Value     *Text         `json:"value,omitempty"` // nil in a listing without Query.Values
	Create    node.Revision `json:"create,string"`
	Mod       node.Revision `json:"mod,string"`
	Version   int64         `json:"version"`
	Ephemeral bool          `json:"ephemeral,omitempty"`
	TTL       Seconds       `json:"ttl_seconds,omitempty"`
}

// Written is the result of a put or a delete.
type Written struct {
	Shard    int           `json:"shard"`
	Revision node.Revision `json:"revision,string"` // 0 if the deleted key did not exist
	// LiveError is set if a [node.Live] on some node follows the record and refuses the value. The value
	// is stored nevertheless.
	LiveError Text `json:"live_error,omitempty"`
}

// PutOptions configures [Client.Put]. A nil pointer selects the defaults.
type PutOptions struct {
	TTL time.Duration // see node.PutOptions.TTL
	// IfRevision makes the put fail with node.ErrConflict unless the record was last changed at
	// this revision. Revision 0 means that the key must not exist.
	IfRevision *node.Revision
}

// Records returns a page of records.
func (c *Client) Records(ctx context.Context, q Query) (Page[Record], error) {
	return get[Page[Record]](ctx, c, "records", q.values())
}

// Get returns a record with its value, or [node.ErrNotFound].
func (c *Client) Get(ctx context.Context, w Where, key string) (Record, error) {
	return get[Record](ctx, c, "record", w.values("key", key))
}

// Put writes a record. If the error matches [node.ErrUnknown], the write may have been done.
func (c *Client) Put(ctx context.Context, w Where, key string, value []byte, o *PutOptions) (Written, error) {
	query := w.values("key", key)
	if o != nil && o.TTL != 0 {
		query.Set("ttl", o.TTL.String())
	}
	if o != nil && o.IfRevision != nil {
		query.Set("if_revision", strconv.FormatUint(uint64(*o.IfRevision), 10))
	}
	return send[Written](ctx, c, http.MethodPut, "record", query, value)
}

// Delete removes a record. If the error matches [node.ErrUnknown], that may have been done.
func (c *Client) Delete(ctx context.Context, w Where, key string) (Written, error) {
	return send[Written](ctx, c, http.MethodDelete, "record", w.values("key", key), nil)
}

func (r Record) position() position { return position{r.Shard, string(r.Key)} }

func (r Record) size() int {
	if r.Value == nil {
		return itemOverhead + len(r.Key)
	}
	return itemOverhead + len(r.Key) + len(*r.Value)
}

func recordOf(shard int, r node.Record, withValue bool) Record {
	rec := Record{Shard: shard, Key: Text(r.Key), Create: r.Create, Mod: r.Mod, Version: r.Version, Ephemeral: r.Ephemeral, TTL: seconds(r.TTL)}
	if withValue {
		rec.Value = new(Text(r.Value))
	}
	return rec
}

func (c *call) records() (Page[Record], error) {
	prefix, values, limit := c.query.Get("prefix"), c.flag("values"), c.limit()
	return listing[node.Record, Record]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.Record, error] {
			return listRecords(ctx, s, prefix, node.ListOptions{From: after + "\x00", Limit: limit + 1, KeysOnly: !values})
		},
		convert: func(shard int, r node.Record) (Record, bool) { return recordOf(shard, r, values), true },
	}.page(c)
}

// listRecords is node.Shard.List with all errors in the sequence.
func listRecords(ctx context.Context, s *node.Shard, prefix string, o node.ListOptions) iter.Seq2[node.Record, error] {
	list, err := s.List(ctx, prefix, &o)
	if err != nil {
		return func(yield func(node.Record, error) bool) { yield(node.Record{}, err) }
	}
	return list.All()
}

// recordKey returns the key that the request names, and its shard. By default the key itself
// selects the shard.
func (c *call) recordKey() (*node.Shard, string) {
	key := c.required("key")
	if s := c.selectedShard(); s != nil {
		return s, key
	}
	return c.node.Shard(key), key
}

func (c *call) getRecord() (Record, error) {
	s, key := c.recordKey()
	if c.err != nil {
		return Record{}, c.err
	}
	rec, err := s.Get(c.ctx(), key)
	if err != nil {
		return Record{}, fmt.Errorf("shard %d: %w", s.ID(), err)
	}
	return recordOf(s.ID(), rec, true), nil
}

func (c *call) putRecord() (Written, error) {
	s, key := c.recordKey()
	o, old := &node.PutOptions{TTL: c.duration("ttl")}, node.Revision(c.number("if_revision"))
	err := c.checkWrite(key)
	if err != nil {
		return Written{}, err
	}
	var rev node.Revision
	if c.query.Has("if_revision") {
		rev, err = s.CompareAndSwap(c.ctx(), key, old, c.body, o)
	} else {
		rev, err = s.Put(c.ctx(), key, c.body, o)
	}
	if errors.Is(err, node.ErrConflict) {
		return Written{}, fmt.Errorf("%w: the record has changed or was deleted meanwhile, so nothing was saved", node.ErrConflict)
	}
	if err != nil {
		return Written{}, err
	}
	c.written = rev
	return Written{Shard: s.ID(), Revision: rev, LiveError: c.liveRefusal(s.ID(), key, rev)}, nil
}

// liveRefusal says why Live values refuse a revision of a record, or returns "".
func (c *call) liveRefusal(shard int, key string, rev node.Revision) Text {
	ctx, cancel := context.WithTimeout(c.ctx(), bridge.Allow(c.node, livePatience))
	defer cancel()
	switch refusal := bridge.LiveRefusal(ctx, c.node.ShardAt(shard), key, rev); {
	case refusal == nil:
		return ""
	case c.access.Has(PermRead):
		return Text(refusal.Error())
	}
	// The error comes from the user's validation, and may quote other data.
	return "the value is invalid, and the reason needs the permission read"
}

// A recordEditor is the page of a record.
type recordEditor struct {
	recordView
	Refusal notice // empty unless the service refuses the stored value
}

func (c *call) recordEditor() (recordEditor, error) {
	v, err := c.recordView()
	editor := recordEditor{recordView: v}
	// A refused value degrades the cluster, so the nodes of a healthy cluster need not be asked.
	if h, _ := c.clusterHealth(); !v.Exists || h.Verdict == node.VerdictHealthy {
		return editor, err
	}
	c.editor = &editor
	if refusal := c.liveRefusal(v.Shard, string(v.Key), v.Mod); refusal != "" {
		editor.Refusal = refusalNotice(v.Key, refusal)
	}
	return editor, nil
}

// deleteRecord observes the condition if_revision, which the dashboard adds.
func (c *call) deleteRecord() (Written, error) {
	s, key := c.recordKey()
	old := node.Revision(c.number("if_revision"))
	if err := c.checkWrite(key); err != nil {
		return Written{}, err
	}
	if !c.query.Has("if_revision") {
		rev, err := s.Delete(c.ctx(), key)
		return Written{Shard: s.ID(), Revision: rev}, err
	}
	result, err := s.Txn(c.ctx(), node.Txn{
		If:   []node.Cond{node.ModIs(key, old)},
		Then: []node.Op{node.DeleteOp(key)},
		Else: []node.Op{node.GetOp(key)},
	})
	switch {
	case err != nil:
		return Written{}, err
	case !result.Results[0].Found:
		return Written{}, fmt.Errorf("%w: the record is already gone, so nothing was deleted", node.ErrNotFound)
	case !result.Succeeded:
		return Written{}, fmt.Errorf("%w: the record has changed meanwhile, so nothing was deleted", node.ErrConflict)
	}
	return Written{Shard: s.ID(), Revision: result.Revision}, nil
}

// pinRecord makes the dashboard's deletion conditional even if the link has no revision, because only such
// a deletion fails for a record that is gone.
func (c *call) pinRecord() error {
	if c.query.Has("if_revision") {
		return nil
	}
	rec, err := c.getRecord()
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return err
	}
	c.query.Set("if_revision", fmt.Sprint(uint64(rec.Mod)))
	return nil
}

func (c *call) checkWrite(key string) error {
	if c.err != nil || !reserved(key) {
		return c.err
	}
	if err := c.require(PermOperate); err != nil {
		return fmt.Errorf("keys under %q belong to oarlock: %w", reservedPrefix, err)
	}
	return nil
}

func reserved(name string) bool { return keyspace.Reserved(name) }
