package verify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// recordKey is the key of the record in the system shard.
const recordKey = "verify/last"

// Records reads and writes the system shard.
type Records interface {
	Get(ctx context.Context, key string) (topology.Record, error)
	// Update replaces a value atomically, and may call change several times.
	Update(ctx context.Context, key string, change func(old []byte) ([]byte, error)) error
}

// A record is what the checks so far have found.
type record struct {
	Ended     time.Time    `json:"ended"`
	Different []difference `json:"different,omitempty"`
}

type replicaID struct {
	Shard   int    `json:"shard"`
	Replica uint64 `json:"replica"`
	Node    string `json:"node"`
}

// A difference names a replica whose state is not that of its shard's majority.
type difference struct {
	replicaID
	// NoMajority means that no majority was seen to agree, so the replica may be a good copy.
	NoMajority bool `json:"no_majority,omitempty"`
}

// decodeRecord takes a missing or unreadable record for an empty record, which the next check replaces.
func decodeRecord(b []byte) (r record) {
	if json.Unmarshal(b, &r) != nil {
		return record{}
	}
	return r
}

// due reports whether the daily check should run. A date far in the future comes from a wrong clock.
func (r record) due(now time.Time) bool { return now.Sub(r.Ended).Abs() >= period-checkTick }

// outvoted reports whether a check has found that the replica differs from the majority.
func (r record) outvoted(id replicaID) bool {
	return slices.Contains(r.Different, difference{replicaID: id})
}

// LastCheck returns when the last check of the cluster ended, or the zero time.
func LastCheck(ctx context.Context, records Records) (time.Time, error) {
	r, err := readRecord(ctx, records)
	return r.Ended, err
}

func readRecord(ctx context.Context, records Records) (record, error) {
	stored, err := records.Get(ctx, recordKey)
	if errors.Is(err, base.ErrNotFound) {
		return record{}, nil
	}
	return decodeRecord(stored.Value), err
}

// reload reads which of this node's replicas differ. A node without replicas reads nothing.
func (s *Service) reload(ctx context.Context) error {
	if !slices.Contains(s.Cluster.Nodes(), s.Runtime.ID.Node) {
		return errNoReplica
	}
	if err := s.reloading.Lock(ctx); err != nil {
		return err
	}
	defer s.reloading.Unlock()
	r, err := readRecord(ctx, s.Records)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(r.Different, func(d difference) bool { return d.Node != s.Runtime.ID.Node })
	s.mu.Lock()
	s.found.Different = own
	s.mu.Unlock()
	s.saveFindings()
	return nil
}

// store records the result of a check. An earlier difference stays until its replica is gone, or has been
// found good. A check that had to skip every shard does not count.
func (s *Service) store(ctx context.Context, r Report, v verdict) error {
	if r.ShardsCompared == 0 && len(r.Skipped) > 0 {
		return nil
	}
	return s.Records.Update(ctx, recordKey, func(old []byte) ([]byte, error) {
		earlier := decodeRecord(old)
		earlier.Different = slices.DeleteFunc(earlier.Different, func(d difference) bool { return !s.exists(d.replicaID) })
		return json.Marshal(record{Ended: r.Ended.UTC(), Different: earlier.differencesAfter(v)})
	})
}

// differencesAfter merges a verdict into the record's differences. A tie does not undo a lost vote.
func (r record) differencesAfter(v verdict) []difference {
	merged := slices.DeleteFunc(slices.Clone(r.Different), func(d difference) bool {
		return v.differs(d.replicaID) || slices.Contains(v.good, d.replicaID)
	})
	for _, d := range v.different {
		d.NoMajority = d.NoMajority && !r.outvoted(d.replicaID)
		merged = append(merged, d)
	}
	return merged
}

func (s *Service) hasShard(shard int) bool { return shard >= 0 && shard < len(s.Routers) }

func (s *Service) exists(id replicaID) bool {
	if !s.hasShard(id.Shard) {
		return false
	}
	layout := s.Cluster.Shards[id.Shard].Layout()
	return slices.ContainsFunc(slices.Concat(layout.GetReplicas(), layout.GetLeaving()), func(r *wire.Replica) bool {
		return r.GetId() == id.Replica && r.GetNode() == id.Node
	})
}

// describeDifferences describes the differences of one node.
func describeDifferences(all []difference) (found []finding.Finding) {
	var outvoted, undecided []int
	for _, d := range all {
		if d.NoMajority {
			undecided = append(undecided, d.Shard)
		} else {
			outvoted = append(outvoted, d.Shard)
		}
	}
	if len(outvoted) > 0 {
		found = append(found, finding.New(finding.ReplicaDiffers, "its copy of %s differs from the majority", listShards(outvoted)).Advise(runbook))
	}
	if len(undecided) > 0 {
		f := finding.New(finding.ReplicaDiffers, "its copy of %s differs from another copy, and no majority shows which is right", listShards(undecided))
		found = append(found, f.Advise(runbook))
	}
	return found
}

func listShards(shards []int) string {
	const maxListed = 8
	var numbers []string
	for _, shard := range shards[:min(len(shards), maxListed)] {
		numbers = append(numbers, strconv.Itoa(shard))
	}
	switch more := len(shards) - maxListed; {
	case len(shards) == 1:
		return "shard " + numbers[0]
	case more > 0:
		return fmt.Sprintf("shards %s and %d more", strings.Join(numbers, ", "), more)
	}
	return "shards " + strings.Join(numbers, ", ")
}
