package disk

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/lni/dragonboat/v4/raftio"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
)

// Scan checks a snapshot of the whole database and returns every problem that it finds: keys with
// an unknown prefix, the findings of raftlog.Scan and fsm.Scan, and state that is ahead of its log.
func Scan(db *pebble.DB) error {
	s := db.NewSnapshot()
	logs, err := raftlog.Scan(s)
	errs := []error{checkKeyPrefixes(s), err}
	errs = append(errs, fsm.Scan(s, func(shard, replica, applied uint64) {
		// State without a log is legal. A crash during the deletion of a replica leaves it behind.
		if last, ok := logs[raftio.NodeInfo{ShardID: shard, ReplicaID: replica}]; ok && applied > last {
			errs = append(errs, fmt.Errorf("state of shard %d, replica %d: entry %d was applied, and the log ends with %d", shard, replica, applied, last))
		}
	}))
	return errors.Join(append(errs, s.Close())...)
}

// checkKeyPrefixes checks that every key belongs to the manifest, the state machines or the Raft
// log.
func checkKeyPrefixes(r pebble.Reader) error {
	it, err := r.NewIter(nil)
	if err != nil {
		return err
	}
	for ok := it.First(); ok; {
		k := it.Key()
		if string(k) == manifestKey {
			ok = it.Next()
			continue
		}
		if k[0] != fsm.KeyPrefix && k[0] != raftlog.KeyPrefix {
			return errors.Join(fmt.Errorf("key %x has an unknown prefix", k), it.Close())
		}
		ok = it.SeekGE([]byte{k[0] + 1})
	}
	return it.Close()
}
