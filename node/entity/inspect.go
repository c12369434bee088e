package entity

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	// overdueAfter is how late an alarm or a message must be to count as overdue.
	overdueAfter = 10 * time.Second
	maxOverdue   = 10_000
	// overduePage is small, because most buckets have nothing overdue.
	overduePage = 32
)

// KindInfo describes a kind that some node has opened.
type KindInfo struct {
	Name string
	Pool string // empty if the entities run on the shards' owners
}

// Kinds returns the cluster's kinds, sorted by name. Its errors are those of node.Shard.List.
func Kinds(ctx context.Context, n *node.Node) (kinds []KindInfo, err error) {
	if n == nil {
		return nil, fmt.Errorf("list kinds of entities: %w", errNilNode)
	}
	for r, err := range records(ctx, n.Shard(keyspace.Kinds), keyspace.Kinds, endOf(keyspace.Kinds), indexPage) {
		if err != nil {
			return nil, fmt.Errorf("list kinds of entities: %w", err)
		}
		var p placement
		_ = json.Unmarshal(r.Value, &p) // Open and Inspect report a damaged placement.
		if name := strings.TrimPrefix(r.Key, keyspace.Kinds); checkName(name) == nil {
			kinds = append(kinds, KindInfo{Name: name, Pool: p.Pool})
		}
	}
	return kinds, nil
}

// Info describes an entity as it is stored.
type Info struct {
	Shard     int
	Pool      string
	Partition int    // only with a Pool
	Holder    string // the UUID of the node that holds the key, or ""
	Token     node.Token

	Exists  bool
	State   []byte // as the kind's codec encoded it
	Version uint32 // see [Options.Version]

	Alarm         time.Time // zero if there is none
	AlarmFailures int
	AlarmError    string    // of the last failure
	AlarmRetry    time.Time // zero unless the alarm has failed
}

// Inspect reads an entity from its shard, without running a handler. It is meant for tools, and reads
// all locks of the kind's pool. It returns node.ErrNotFound if there is no such kind, and
// node.ErrBadValue if the record is damaged. Its other errors are those of node.Shard.Get.
func Inspect(ctx context.Context, n *node.Node, kind, key string) (Info, error) {
	r := &pb.Record{}
	info, err := locate(ctx, n, kind, key)
	if err == nil {
		_, err = readStored(ctx, n.ShardAt(info.Shard), keyspace.SpaceOf(kind).State(key), r)
	}
	if err != nil {
		return Info{}, fmt.Errorf("inspect entity %.128q of kind %.128q: %w", key, kind, err)
	}
	info.Exists, info.State, info.Version = r.State != nil, r.State.GetValue(), r.State.GetVersion()
	info.Alarm, info.AlarmFailures, info.AlarmError = timeOf(r.Alarm.GetDue()), int(r.Alarm.GetFailures()), string(r.Alarm.GetError())
	if info.AlarmFailures > 0 {
		info.AlarmRetry = timeOf(r.Wake)
	}
	return info, nil
}

// locate returns a key's shard and holder.
func locate(ctx context.Context, n *node.Node, kind, key string) (Info, error) {
	if err := cmp.Or(checkKind(n, kind), checkKey("key", key)); err != nil {
		return Info{}, err
	}
	p, err := readPlacement(ctx, n, kind)
	if err != nil {
		return Info{}, err
	}
	if p.Pool == "" {
		shard := n.Shard(key).ID()
		owner, token, err := n.Owner(ctx, shard)
		return Info{Shard: shard, Holder: owner.ID, Token: token}, err
	}
	plan, err := pool.Describe(ctx, n, p.Pool)
	a := plan.For(key)
	return Info{Shard: a.Shard, Pool: p.Pool, Partition: a.Partition, Holder: a.Holder, Token: a.Token}, err
}

// An OverdueAlarm is an alarm that has not completed 10 s after its time.
type OverdueAlarm struct {
	Key string
	Due time.Time
}

// Overdue returns the overdue alarms of a kind in one shard, oldest first. It stops after finding
// 10,000, and may then miss older alarms.
//
// It reads the shard, so it works while no node serves the kind. Until a holder has looked at an
// alarm that was postponed, the alarm counts with its earlier time. The errors are those of
// node.Shard.List.
func Overdue(ctx context.Context, n *node.Node, kind string, shard int) ([]OverdueAlarm, error) {
	due := map[string]int64{}
	err := checkKind(n, kind)
	if err == nil {
		err = findOverdue(ctx, n.ShardAt(shard), keyspace.SpaceOf(kind), due)
	}
	if err != nil {
		return nil, fmt.Errorf("list overdue alarms of %.128q: %w", kind, err)
	}
	var alarms []OverdueAlarm
	for _, key := range slices.Sorted(maps.Keys(due)) {
		alarms = append(alarms, OverdueAlarm{Key: key, Due: timeOf(due[key])})
	}
	slices.SortStableFunc(alarms, func(a, b OverdueAlarm) int { return a.Due.Compare(b.Due) })
	return alarms, nil
}

// findOverdue adds the alarms that have failed, and then those at the start of each bucket.
func findOverdue(ctx context.Context, shard *node.Shard, keys keyspace.Space, due map[string]int64) error {
	limit := time.Now().Add(-overdueAfter).UnixNano()
	for r, err := range records(ctx, shard, keys.Markers(), endOf(keys.Markers()), indexPage) {
		if err != nil || len(due) == maxOverdue {
			return err
		}
		if m := (&pb.Record{}); unmarshalStored(r, m) == nil && m.Alarm.GetFailures() > 0 && m.Alarm.Due <= limit {
			due[keyspace.ShardKey(r.Key)] = m.Alarm.Due
		}
	}
	for from, next := keys.Index(), ""; from != ""; from, next = next, "" {
		read := 0
		for r, err := range records(ctx, shard, from, endOf(keys.Index()), overduePage) {
			read++
			if err != nil || len(due) == maxOverdue {
				return err
			}
			if w, ok := keys.ParseWake(r.Key); ok && w.At <= limit {
				due[w.Key] = cmp.Or(due[w.Key], w.At)
			} else if ok && read%overduePage == 0 { // The rest of a page may have further buckets, and costs no round trip.
				next = max(keys.Wake(keyspace.Wake{Bucket: w.Bucket + 1}), r.Key+"\x00")
				break
			}
		}
	}
	return nil
}

// endOf returns the first key after all keys with the prefix.
func endOf(prefix string) string { return string(fsm.Successor([]byte(prefix))) }
