package loops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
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

// deadline returns when the oldest unfinished round is late.
func deadline(p *looppb.Position) time.Time {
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
func Describe(ctx context.Context, n *node.Node) (summaries []Summary, _ error) {
	positions, errs := syncx.TryMap(slices.Collect(n.Shards()), func(s *node.Shard) ([]*looppb.Position, error) { return read(ctx, s) })
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	byLoop := map[string][]*looppb.Position{}
	for _, p := range slices.Concat(positions...) {
		byLoop[string(p.Loop)] = append(byLoop[string(p.Loop)], p)
	}
	for _, name := range slices.Sorted(maps.Keys(byLoop)) {
		newest := slices.MaxFunc(byLoop[name], func(a, b *looppb.Position) int { return cmp.Compare(a.Began, b.Began) })
		if time.Since(Time(newest.Began+newest.Every)) < retiredAfter {
			// A release that has changed the loop's Pool has left the former records behind.
			current := slices.DeleteFunc(byLoop[name], func(p *looppb.Position) bool { return p.Pool != newest.Pool })
			summaries = append(summaries, summarize(newest, current))
		}
	}
	return summaries, nil
}

func read(ctx context.Context, s *node.Shard) (found []*looppb.Position, _ error) {
	listing, err := s.List(ctx, keyspace.Loops, nil)
	if err != nil {
		return nil, err
	}
	for record, err := range listing.All() {
		if err != nil {
			return nil, err
		}
		if p := new(looppb.Position); p.UnmarshalVT(record.Value) == nil && p.Size > 0 {
			found = append(found, p)
		}
	}
	return found, nil
}

func summarize(newest *looppb.Position, all []*looppb.Position) Summary {
	s := Summary{Name: string(newest.Loop), Every: time.Duration(newest.Every), Round: Time(newest.Round)}
	size := slices.MaxFunc(all, func(a, b *looppb.Position) int { return cmp.Compare(a.Size, b.Size) }).Size
	finished := newest.Finished
	var covered uint32
	for _, p := range all {
		covered += size / p.Size // During a doubling, a record may stand for both halves.
		finished = min(finished, p.Finished)
		s.Late = max(s.Late, time.Since(deadline(p)))
		s.Failing += int(p.Skipped)
		for _, pending := range p.Pending {
			if pending.FailedFor >= int64(base.FailingTime) {
				s.Failing++
			}
		}
	}
	if covered == size { // Otherwise some shard or partition has yet to store its position.
		s.Finished = Time(finished)
	}
	return s
}
