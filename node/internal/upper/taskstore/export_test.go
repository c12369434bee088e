package taskstore

import "github.com/oarlock/oarlock/node"

// PausedTxn stores many paused keys at once, but without their pause records.
func (s *Store) PausedTxn(keys []string) node.Txn {
	ops := []node.Op{s.markOp()}
	for _, key := range keys {
		ops = append(ops, s.storeOp(key, Record{Value: []byte("1"), Paused: true}))
	}
	return node.Txn{Then: ops}
}
