package fsm

import (
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// prefetchBytes bounds the size of the records that one prefetch caches.
const prefetchBytes = 32 << 20

// prefetch reads the records that cmds will change before the machine is locked, so that readers of
// memory do not wait for the disk. This is safe because records that a concurrent Flush writes are
// already in the record cache, and nothing else changes records. A record that cannot be read or
// does not fit is skipped. It is then read, or fails, where it is needed.
func (m *Machine) prefetch(gen generationPrefix, cmds []*fsmpb.Entry) {
	m.state.filter.extend(m.db, gen, m.loadPending())
	size, limit := 0, prefetchBytes
	fetch := func(key []byte, needsValue bool) {
		if size >= limit {
			return
		}
		rec, ok := m.state.records.get(key)
		if ok && !(needsValue && rec.lacksValue()) {
			return
		}
		var err error
		if !ok {
			rec, err = m.state.filter.getRow(m.db, gen, key)
		}
		if err == nil && needsValue {
			rec, err = withValue(m.db, gen, rec)
		}
		if err != nil {
			return
		}
		m.state.records.put(key, rec)
		if rec != nil {
			size += len(rec.Value)
		}
	}
	for _, c := range cmds {
		for _, op := range c.GetBatch().GetOps() {
			limit = prefetchBytes
			if op.GetExpireRecords() != nil || op.GetAgeRecords() != nil {
				limit = min(limit, size+MaxDeletedBytes+1) // the next operation handles the rest
			}
			keysOf(op, fetch)
			if x := op.GetDeletePrefix(); x != nil && size < prefetchBytes {
				for _, rec := range m.prefetchPrefix(gen, x.Prefix, fetch) {
					if _, ok := m.state.records.get(rec.Key); !ok { // a cached record may be newer
						m.state.records.put(rec.Key, rec)
						size += len(rec.Value)
					}
				}
			}
		}
	}
}

// prefetchPrefix calls fetch for the keys that are known to be in the prefix's cleared range, and
// returns the first records after that range.
func (m *Machine) prefetchPrefix(gen generationPrefix, prefix []byte, fetch func([]byte, bool)) []*row {
	cr := m.state.clearedRangeOf(prefix)
	if cr != nil {
		for _, key := range cr.rewritten {
			fetch([]byte(key), false)
		}
		if cr.upto == "" {
			return nil
		}
	}
	var f deletePage
	_ = f.read(m.db, gen, prefix, cr)
	return f.recs
}

// keysOf calls yield for each key of a config record that an operation names, and says whether the
// operation is likely to need the value.
func keysOf(op *fsmpb.Op, yield func(key []byte, needsValue bool)) {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_Put:
		yield(k.Put.Key, false)
	case *fsmpb.Op_Delete:
		yield(k.Delete.Key, false)
	case *fsmpb.Op_CompareAndSwap:
		yield(k.CompareAndSwap.Key, false)
	case *fsmpb.Op_Add:
		yield(k.Add.Key, true)
	case *fsmpb.Op_Txn:
		for _, c := range k.Txn.If {
			yield(c.Key, c.Target == fsmpb.Condition_VALUE)
		}
		for _, x := range k.Txn.Then {
			yield(command.TxnOpKey(x), readsValue(x))
		}
		for _, x := range k.Txn.Else {
			yield(command.TxnOpKey(x), readsValue(x))
		}
	case *fsmpb.Op_ExpireRecords:
		for _, x := range k.ExpireRecords.Records {
			yield(x.Key, false)
		}
	case *fsmpb.Op_AgeRecords:
		for _, x := range k.AgeRecords.Records {
			yield(x.Key, false)
		}
	}
}
