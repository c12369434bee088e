package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Key prefixes of the shard map, which is stored as records in the system shard. Only that shard's
// owner writes them, except for removals.
const (
	// layoutPrefix, followed by a shard number, is the key of the shard's wire.ReplicaSet. A shard
	// without this record is where the bootstrap plan put it.
	layoutPrefix = "layout/"
	// AwayPrefix, followed by a UUID, marks a node with replicas as away. The value is how long the
	// node was away shortly before.
	//
	// The "wait/" record is written with it. Its TTL is Config.ReplaceAfter minus that earlier
	// absence, or shorter with Config.Ephemeral. Once it expires, the cluster has waited long
	// enough for the node, regardless of changes of owner or wall clocks.
	AwayPrefix = "away/"
	WaitPrefix = "wait/"
	// BriefPrefix, followed by a UUID, is written with those two records. It expires once the node
	// has been away for longer than a restart takes.
	BriefPrefix = "brief/"
	// BackPrefix, followed by a UUID, records for a while that a node is back and how long it was
	// away. That time counts if the node soon goes away again.
	BackPrefix = "back/"
	// RemovedPrefix, followed by a UUID, marks a node as removed from the cluster. Any node may
	// write this record, and it is never deleted.
	RemovedPrefix = "removed/"
)

// LayoutKey returns the key of a shard's layout.
func LayoutKey(shard uint64) string { return fmt.Sprintf("%s%03d", layoutPrefix, shard) }

// Map is the decoded content of the system shard's records.
type Map struct {
	Layouts        []*wire.ReplicaSet // by shard
	Revisions      []fsm.Revision     // revisions of the layout records; 0 if there is none yet
	Away           map[string]bool
	WaitingFor     map[string]bool          // nodes that the cluster is still waiting for
	BrieflyAway    map[string]bool          // nodes that have been away only briefly
	EarlierAbsence map[string]time.Duration // how long each node was away shortly before
	Removed        map[string]bool
}

// ReadMap reads the whole shard map at one revision.
func (c *Cluster) ReadMap(ctx context.Context) (*Map, error) {
	initial := c.Plan.GetSets()
	m := &Map{Layouts: slices.Clone(initial), Revisions: make([]fsm.Revision, len(initial))}
	m.Away, m.WaitingFor, m.BrieflyAway, m.Removed = map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	m.EarlierAbsence = map[string]time.Duration{}
	records, err := c.store.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		if id, ok := strings.CutPrefix(r.Key, AwayPrefix); ok {
			m.Away[id] = true
			m.EarlierAbsence[id], _ = time.ParseDuration(string(r.Value)) // 0 if the value is empty
		} else if id, ok := strings.CutPrefix(r.Key, WaitPrefix); ok {
			m.WaitingFor[id] = true
		} else if id, ok := strings.CutPrefix(r.Key, BriefPrefix); ok {
			m.BrieflyAway[id] = true
		} else if id, ok := strings.CutPrefix(r.Key, BackPrefix); ok {
			// This record is newer than the "away/" record.
			m.EarlierAbsence[id], _ = time.ParseDuration(string(r.Value))
		} else if id, ok := strings.CutPrefix(r.Key, RemovedPrefix); ok {
			m.Removed[id] = true
		} else if strings.HasPrefix(r.Key, layoutPrefix) {
			shard, set, err := parseLayout(r)
			if err != nil || shard < 0 || shard >= len(m.Layouts) {
				return nil, fmt.Errorf("read %s: shard %d: %w", r.Key, shard, err)
			}
			m.Layouts[shard], m.Revisions[shard] = set, r.Mod
		}
	}
	for i, s := range c.Shards {
		m.Layouts[i] = s.current(m.Layouts[i])
	}
	for _, id := range c.dir.State().Recovery.Expelled {
		m.Removed[id] = true
	}
	return m, nil
}

func parseLayout(r Record) (shard int, set *wire.ReplicaSet, err error) {
	shard, err = strconv.Atoi(strings.TrimPrefix(r.Key, layoutPrefix))
	if err != nil {
		return 0, nil, err
	}
	set = &wire.ReplicaSet{}
	if err := proto.Unmarshal(r.Value, set); err != nil {
		return 0, nil, err
	}
	if len(set.GetReplicas()) == 0 {
		return 0, nil, errors.New("it has no replicas")
	}
	return shard, set, nil
}
