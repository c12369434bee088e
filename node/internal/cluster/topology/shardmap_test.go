package topology

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// The shard map of 1,000 nodes with 10,000 shards fits in one page of a listing, and when a node is
// lost each of them is sent a few kilobytes of changes.
func TestShardMap_Size(t *testing.T) {
	const shards, nodes, replicas = 10_000, 1000, 3
	set := &wire.ReplicaSet{Generation: 1 << 20, Next: 1 << 20}
	for range replicas {
		set.Replicas = append(set.Replicas, &wire.Replica{Id: 1 << 20, Node: uuid.NewString()})
	}
	value, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	r := &fsmpb.Record{Key: []byte(LayoutKey(shards)), Value: value, Create: 1 << 30, Mod: 1 << 30, Version: 1 << 20}
	whole := shards * proto.Size(r)
	lost := shards * replicas / nodes * proto.Size(&wire.Change{Revision: 1 << 30, At: time.Now().UnixNano(), Record: r, Prev: r})
	t.Logf("the map takes %d KiB; a node that is lost, %d KiB of changes to each watcher", whole>>10, lost>>10)
	if whole > 4<<20 || lost > 16<<10 {
		t.Errorf("the map takes %d bytes, a lost node %d to each watcher, want at most 4 MiB and 16 KiB", whole, lost)
	}
}
