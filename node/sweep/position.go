package sweep

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

const (
	// saveTime is how long a change of the position may stay in memory, and so how much work a crash repeats.
	saveTime = 10 * time.Second
	// saveTimeout bounds the pause of a run whose shard does not answer.
	saveTimeout = 2 * time.Second
)

// load reads the position. After a doubling, a partition continues from the position of its ancestor, whose
// record is in the same shard.
func (r *run) load(ctx context.Context) error {
	id := r.id
	record, err := r.part.Shard().Get(ctx, id.Key())
	for errors.Is(err, node.ErrNotFound) && r.hasParent(id) {
		id = id.Parent()
		record, err = r.part.Shard().Get(ctx, id.Key())
	}
	if errors.Is(err, node.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	if err := r.pos.UnmarshalVT(record.Value); err != nil {
		r.log.Warn("a loop cannot read its position, and begins the round again", "err", err)
		r.pos.Reset()
	}
	for _, stored := range r.pos.Pending {
		name := string(stored.Key)
		if r.pending.byName[name] != nil || id != r.id && !r.part.Contains(name) {
			continue
		}
		k := &pendingKey{name: name, round: stored.Round, latest: stored.Latest, previous: r.pos.Finished, failedFor: time.Duration(stored.FailedFor)}
		if k.failedFor >= base.FailingTime { // The key's next failure is no news, and says nothing about this node.
			k.failures = hopeless
			k.failedAt = time.Now()
			r.report(k)
		}
		r.pending.byName[name] = k
		r.pending.enqueue(k)
	}
	r.after = string(r.pos.After)
	if id == r.id {
		r.removeAncestors(ctx) // The previous holder may have crashed before it could.
	} else {
		r.noteProgress() // The round may have waited only for keys of the other half.
		r.saveBy(time.Now())
	}
	return nil
}

func (r *run) hasParent(id loops.ID) bool {
	return r.Pool != nil && id.Size > r.Pool.InitialPartitions()
}

// saveBy notes that the position has changed, and must be stored by the given time.
func (r *run) saveBy(t time.Time) {
	if r.saveAt.IsZero() || t.Before(r.saveAt) {
		r.saveAt = t
	}
}

// save stores the position if it has changed. A lost write only makes the next holder repeat work.
func (r *run) save(ctx context.Context) {
	if r.saveAt.IsZero() || r.part.Check() != nil {
		return
	}
	r.saveAt = time.Time{}
	r.pos.After = []byte(r.after)
	r.pos.Pending = nil
	for _, k := range r.pending.byName {
		r.pos.Pending = append(r.pos.Pending, &looppb.Pending{Key: []byte(k.name), Round: k.round, Latest: k.latest, FailedFor: int64(k.failedFor)})
	}
	value, err := r.pos.MarshalVT()
	r.pos.Pending = nil
	ctx, cancel := context.WithTimeout(base.InBackground(context.WithoutCancel(ctx)), r.rt.Allow(saveTimeout))
	defer cancel()
	if err == nil {
		r.meanwhile(func() { _, err = r.part.Shard().Guarded(r.part).Put(ctx, r.id.Key(), value, nil) })
	}
	if err != nil {
		r.log.Warn("a loop cannot store its position", "err", err)
		r.saveBy(time.Now().Add(saveTime))
	} else if !r.ancestorsChecked {
		r.meanwhile(func() { r.removeAncestors(ctx) })
	}
}

// removeAncestors deletes the records of a smaller pool that no partition needs any more. The run's own record
// must exist. Each half checks after its own write, so at least one half sees both.
func (r *run) removeAncestors(ctx context.Context) {
	var failures error
	for id := r.id; r.hasParent(id); {
		id = id.Parent()
		_, err := r.part.Shard().Get(ctx, id.Key())
		if err == nil && r.isSuperseded(ctx, id) {
			_, err = r.part.Shard().Guarded(r.part).Delete(ctx, id.Key())
		}
		if !errors.Is(err, node.ErrNotFound) {
			failures = errors.Join(failures, err)
		}
	}
	r.ancestorsChecked = failures == nil
}

// isSuperseded reports whether both halves of a partition have a record, or are superseded themselves.
func (r *run) isSuperseded(ctx context.Context, id loops.ID) bool {
	if id.Size >= r.id.Size {
		return false
	}
	for _, index := range []int{id.Index, id.Index + id.Size} {
		half := loops.ID{Loop: id.Loop, Pool: id.Pool, Size: 2 * id.Size, Index: index}
		if _, err := r.part.Shard().Get(ctx, half.Key()); err != nil && !r.isSuperseded(ctx, half) {
			return false
		}
	}
	return true
}
