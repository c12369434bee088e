package fsm

import (
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// prefetchBytes bounds the size of the records that one prefetch caches.
const prefetchBytes = 32 << 20

// prefetch reads the records that cmds will change before the machine is locked, so that readers of
// memory do not wait for the disk. This is safe because records that a concurrent Flush writes are
// already in the recent cache, and nothing else changes records. A record that cannot be read or
// does not fit is skipped. It is then read, or fails, where it is needed.
func (m *Machine) prefetch(sp space, cmds []command) {
	size, most := 0, prefetchBytes
	one := func(key []byte, needsValue bool) {
		if size >= most {
			return
		}
		rec, ok := m.st.recent.get(key)
		if ok && !(needsValue && rec.lacksValue()) {
			return
		}
		var err error
		if !ok {
			rec, err = getRow(m.db, sp, key)
		}
		if err == nil && needsValue {
			rec, err = withValue(m.db, sp, rec)
		}
		if err != nil {
			return
		}
		if m.st.recent.put(key, rec); rec != nil {
			size += len(rec.Value)
		}
	}
	for _, c := range cmds {
		for _, op := range c.entry.GetBatch().GetOps() {
			most = prefetchBytes
			if op.GetExpireRecords() != nil || op.GetAgeRecords() != nil {
				most = min(most, size+MaxDeletedBytes+1) // the next operation handles the rest
			}
			keysOf(op, one)
			if x := op.GetDeletePrefix(); x != nil && size < prefetchBytes {
				for _, rec := range m.prefetchPrefix(sp, x.Prefix, one) {
					if _, ok := m.st.recent.get(rec.Key); !ok { // a cached record may be newer
						m.st.recent.put(rec.Key, rec)
						size += len(rec.Value)
					}
				}
			}
		}
	}
}

// prefetchPrefix calls one for the keys that are known to be in the prefix's emptied range, and
// returns the first records after that range.
func (m *Machine) prefetchPrefix(sp space, prefix []byte, one func([]byte, bool)) []*row {
	e := m.st.emptiedBy(prefix)
	if e != nil {
		for _, key := range e.since {
			one([]byte(key), false)
		}
		if e.upto == "" {
			return nil
		}
	}
	var f firstRecords
	_ = f.read(m.db, sp, prefix, e)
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
			yield(keyIn(x), readsValue(x))
		}
		for _, x := range k.Txn.Else {
			yield(keyIn(x), readsValue(x))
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
