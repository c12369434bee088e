package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Key prefixes of the shard map, which is stored as records in the system shard. Only that shard's
// owner writes them, except for removals.
const (
	// layoutPrefix, followed by a shard number, is the key of the shard's wire.ReplicaSet. A shard
	// without this record is where the bootstrap plan put it.
	layoutPrefix = "layout/"
	// awayPrefix, followed by a UUID, marks a node with replicas as away. The value is how long the
	// node was away shortly before.
	//
	// The "wait/" record is written with it. Its TTL is Config.ReplaceAfter minus that earlier
	// absence, or shorter with Config.Ephemeral. Once it expires, the cluster has waited long
	// enough for the node, regardless of changes of owner or wall clocks.
	awayPrefix = "away/"
	waitPrefix = "wait/"
	// briefPrefix, followed by a UUID, is written with those two records. It expires once the node
	// has been away for longer than a restart takes.
	briefPrefix = "brief/"
	// backPrefix, followed by a UUID, records for a while that a node is back and how long it was
	// away. That time counts if the node soon goes away again.
	backPrefix = "back/"
	// removedPrefix, followed by a UUID, marks a node as removed from the cluster. Any node may
	// write this record, and it is never deleted.
	removedPrefix = "removed/"
)

func layoutKey(shard uint64) string { return fmt.Sprintf("%s%03d", layoutPrefix, shard) }

// shardMap is the decoded content of the system shard's records.
type shardMap struct {
	layouts []*wire.ReplicaSet // by shard
	mods    []Revision         // revisions of the layout records; 0 if there is none yet
	away    map[string]bool
	waited  map[string]bool          // nodes that the cluster is still waiting for
	brief   map[string]bool          // nodes that have been away only briefly
	before  map[string]time.Duration // how long each node was away shortly before
	removed map[string]bool
}

// readMap reads the whole shard map at one revision.
func (n *Node) readMap(ctx context.Context) (*shardMap, error) {
	founding := n.cluster.Load().plan.GetSets()
	m := &shardMap{layouts: slices.Clone(founding), mods: make([]Revision, len(founding))}
	m.away, m.waited, m.brief, m.removed = map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	m.before = map[string]time.Duration{}
	l, err := n.system().List(ctx, "", nil)
	if err != nil {
		return nil, err
	}
	for r, err := range l.All() {
		if err != nil {
			return nil, err
		}
		if id, ok := strings.CutPrefix(r.Key, awayPrefix); ok {
			m.away[id] = true
			m.before[id], _ = time.ParseDuration(string(r.Value)) // 0 if the value is empty
		} else if id, ok := strings.CutPrefix(r.Key, waitPrefix); ok {
			m.waited[id] = true
		} else if id, ok := strings.CutPrefix(r.Key, briefPrefix); ok {
			m.brief[id] = true
		} else if id, ok := strings.CutPrefix(r.Key, backPrefix); ok {
			// This record is newer than the "away/" record.
			m.before[id], _ = time.ParseDuration(string(r.Value))
		} else if id, ok := strings.CutPrefix(r.Key, removedPrefix); ok {
			m.removed[id] = true
		} else if strings.HasPrefix(r.Key, layoutPrefix) {
			shard, set, err := parseLayout(r)
			if err != nil || shard < 0 || shard >= len(m.layouts) {
				return nil, fmt.Errorf("read %s: shard %d: %w", r.Key, shard, err)
			}
			m.layouts[shard], m.mods[shard] = set, r.Mod
		}
	}
	return m, nil
}

func parseLayout(r Record) (shard int, set *wire.ReplicaSet, err error) {
	if shard, err = strconv.Atoi(strings.TrimPrefix(r.Key, layoutPrefix)); err != nil {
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
