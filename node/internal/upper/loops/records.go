package loops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

const (
	// minAllowance is how long any round may take before it is late. It covers the report of a failing key,
	// and the delay with which a position is stored.
	minAllowance = time.Minute
	// retiredAfter is how long a loop is still described after its rounds have ceased, as after a rename.
	retiredAfter = 7 * 24 * time.Hour
	// maxSize is far above any number of partitions. It bounds the work for a record that another program wrote.
	maxSize = 1 << 20
)

// An ID names one record.
type ID struct {
	Loop, Pool  string
	Size, Index int
}

// Key returns the key of the record.
func (id ID) Key() string {
	return fmt.Sprintf("%s%s/%s/%d/%d", keyspace.Loops, url.PathEscape(id.Loop), id.Pool, id.Size, id.Index)
}

// Parent returns the partition that had the same keys before a doubling.
func (id ID) Parent() ID {
	id.Size /= 2
	id.Index %= max(id.Size, 1)
	return id
}

func parseID(key string) (id ID, ok bool) {
	fields := strings.Split(strings.TrimPrefix(key, keyspace.Loops), "/")
	if len(fields) != 4 {
		return id, false
	}
	id.Loop, _ = url.PathUnescape(fields[0]) // The comparison below finds any error.
	id.Pool = fields[1]
	id.Size, _ = strconv.Atoi(fields[2])
	id.Index, _ = strconv.Atoi(fields[3])
	return id, id.Key() == key && id.Size <= maxSize
}

// Deadline returns when the oldest unfinished round is late.
func Deadline(p *looppb.Position) time.Time {
	due := p.Began // The first round may have been due long before the loop existed.
	if p.Finished != 0 {
		due = p.Finished + p.Every
	}
	return time.Unix(0, due).Add(max(time.Duration(p.Every), minAllowance))
}

// Time converts a time of a position.
func Time(nanos int64) time.Time {
	if nanos == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanos).UTC()
}

// A Summary describes a loop in the whole cluster.
type Summary struct {
	Name     string
	Every    time.Duration
	Round    time.Time // the latest round that has begun anywhere
	Finished time.Time // the latest round that has finished everywhere
	Late     time.Duration
	Failing  int // keys
}

// Describe summarizes the cluster's loops in the order of their names. It reads all shards at once, and fails
// unless all of them answer.
func Describe(ctx context.Context, n *node.Node) ([]Summary, error) {
	records, errs := syncx.TryMap(slices.Collect(n.Shards()), func(s *node.Shard) (map[ID]*looppb.Position, error) {
		return read(ctx, s)
	})
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	all := map[ID]*looppb.Position{}
	for _, inShard := range records {
		maps.Copy(all, inShard)
	}
	newest := map[string]ID{} // A loop may have left records in another pool, or at a smaller size.
	for id, p := range all {
		other, known := newest[id.Loop]
		if !known || cmp.Or(cmp.Compare(p.Round, all[other].Round), id.Size-other.Size) > 0 {
			newest[id.Loop] = id
		}
	}
	var summaries []Summary
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		if p := all[newest[name]]; time.Since(Time(p.Began+p.Every)) < retiredAfter {
			summaries = append(summaries, summarize(newest[name], all))
		}
	}
	return summaries, nil
}

func read(ctx context.Context, s *node.Shard) (map[ID]*looppb.Position, error) {
	listing, err := s.List(ctx, keyspace.Loops, nil)
	if err != nil {
		return nil, err
	}
	found := map[ID]*looppb.Position{}
	for record, err := range listing.All() {
		if err != nil {
			return nil, err
		}
		p := &looppb.Position{}
		if id, ok := parseID(record.Key); ok && p.UnmarshalVT(record.Value) == nil {
			found[id] = p
		}
	}
	return found, nil
}

// summarize describes the loop of its newest record.
func summarize(newest ID, all map[ID]*looppb.Position) Summary {
	s := Summary{Name: newest.Loop, Every: time.Duration(all[newest].Every), Round: Time(all[newest].Round)}
	finished := all[newest].Finished
	for index := range newest.Size {
		id := newest
		id.Index = index
		for all[id] == nil && id.Size > 1 && id.Pool != "" {
			id = id.Parent()
		}
		p := all[id]
		if p == nil { // No holder has stored anything yet.
			finished = 0
			continue
		}
		finished = min(finished, p.Finished)
		s.Late = max(s.Late, time.Since(Deadline(p)))
		s.Failing += int(p.Skipped)
		for _, pending := range p.Pending {
			if pending.FailedFor >= int64(base.FailingTime) {
				s.Failing++
			}
		}
	}
	s.Finished = Time(finished)
	return s
}
