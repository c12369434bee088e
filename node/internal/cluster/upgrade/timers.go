package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// recordKey is the key of the timers in the system shard.
const recordKey = "upgrade"

// The next owner loses the time since the last save. Saves are more frequent early in an ownership, so
// that the timers advance even if every owner soon crashes.
const (
	maxSaveInterval = time.Minute
	saveLossDivisor = 16
)

// A timer measures for how long all nodes with replicas have supported one format.
type timer struct {
	Elapsed time.Duration `json:"elapsed"`
	// OlderStarts holds each node's last start of an older binary that the timer has accounted for.
	OlderStarts map[string]uint64 `json:"older_starts,omitempty"`
}

// A record is the stored form of the timers.
type record struct {
	Epoch  uint64           `json:"epoch"`  // of the system shard
	Timers map[uint32]timer `json:"timers"` // by format; never changed in place
}

// A timekeeper runs the timers during one ownership of the system shard.
type timekeeper struct {
	record
	owner                  *shard.Ownership
	began, advanced, saved time.Duration // on this node's clock
	stored                 map[uint32]timer
}

// restarted returns the timer after all starts of older binaries that the reports show, and the nodes
// whose starts were news. Each start preceded its report, so the time since that report still counts.
func (t timer) restarted(format uint32, hosts []string, known reports, now time.Duration) (next timer, nodes []string) {
	next = timer{Elapsed: t.Elapsed, OlderStarts: maps.Collect(maps.All(t.OlderStarts))}
	for id, r := range known {
		if start := r.lastOlderStart(format); start > t.OlderStarts[id] {
			next.OlderStarts[id] = start
			next.Elapsed = min(next.Elapsed, now-r.received)
			nodes = append(nodes, id)
		}
	}
	if next.Elapsed < t.Elapsed { // A series of short-lived nodes must not grow the record for ever.
		maps.DeleteFunc(next.OlderStarts, func(id string, _ uint64) bool {
			_, isKnown := known[id]
			return !isKnown && !slices.Contains(hosts, id)
		})
	}
	return next, nodes
}

// load continues the timers of the previous owners.
func (s *Service) load(ctx context.Context, o *shard.Ownership) (*timekeeper, error) {
	r, err := s.Store.Get(ctx, recordKey)
	if err != nil && !errors.Is(err, base.ErrNotFound) {
		return nil, err
	}
	now := s.Runtime.Clock.Now()
	k := &timekeeper{record: record{Epoch: o.Local().Epoch()}, owner: o, began: now, advanced: now, saved: now}
	// A recovered shard may come from a copy that missed a restart of the timers.
	var old record
	if json.Unmarshal(r.Value, &old) == nil && old.Epoch == k.Epoch {
		k.Timers, k.stored = old.Timers, old.Timers
	}
	return k, nil
}

// advance brings the timers up to now. A timer starts once all hosts are known to support its format,
// and keeps running while a host is merely down.
func (s *Service) advance(k *timekeeper, hosts []string, known reports, now time.Duration) {
	timers := map[uint32]timer{}
	for format := s.nextFormat(k.owner); format <= s.Runtime.MaxFormat(); format++ {
		t, running := k.Timers[format]
		blocker := slices.IndexFunc(hosts, func(id string) bool {
			r, answered := known[id]
			return r.Binary < format && (answered || !running)
		})
		switch {
		case blocker >= 0 && running:
			s.logRestart(format, hosts[blocker])
			continue
		case blocker >= 0:
			continue
		case running:
			t.Elapsed = min(t.Elapsed+now-k.advanced, s.wait())
		default:
			s.Runtime.Log.Info("all nodes support a newer format: a rollback remains possible during the wait", "format", format, "wait", s.wait())
		}
		next, nodes := t.restarted(format, hosts, known, now)
		if next.Elapsed < t.Elapsed {
			s.logRestart(format, nodes[0])
		}
		timers[format] = next
	}
	k.Timers, k.advanced = timers, now
}

func (s *Service) logRestart(format uint32, node string) {
	s.Runtime.Log.Info("an older binary has started: the wait for the newer format begins again", "format", format, "peer", s.Peers.Label(node))
}

// save stores the timers if they have changed. Mere progress is stored only at intervals.
func (s *Service) save(ctx context.Context, k *timekeeper) error {
	due := k.advanced-k.saved >= min(max((k.saved-k.began)/saveLossDivisor, tick), maxSaveInterval)
	upToDate := maps.EqualFunc(k.Timers, k.stored, func(t, stored timer) bool {
		mayLag := !due && t.Elapsed > stored.Elapsed && t.Elapsed < s.wait()
		return maps.Equal(t.OlderStarts, stored.OlderStarts) && (mayLag || t.Elapsed == stored.Elapsed)
	})
	if upToDate {
		return nil
	}
	value, err := json.Marshal(k.record)
	if err != nil {
		return err
	}
	err = s.Store.Write(ctx, k.owner.Token(), topology.Change{Key: recordKey, Value: value, Delete: len(k.Timers) == 0})
	if err != nil {
		return err
	}
	k.stored, k.saved = k.Timers, k.advanced
	return nil
}
