package fsm

import (
	"errors"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// prefetchBytes is how much of records a prefetch keeps.
const prefetchBytes = 32 << 20

// prefetch reads the records that commands are about to change, before the machine is locked: those that a Flush writes
// meanwhile are among the recent ones, nobody else changes any, and so no reader of memory has to wait for the disk. What cannot be read, or is too much to keep, is
// left out here, and read, or fails, where it is needed.
func (m *Machine) prefetch(sp space, cmds []command) {
	size, most := 0, prefetchBytes
	one := func(key []byte) {
		if _, ok := m.st.recent.get(key); ok || size >= most {
			return
		}
		rec, err := getRecord(m.db, sp, key)
		switch {
		case err == nil:
			m.st.recent.put(key, &rec)
			size += len(rec.Value)
		case errors.Is(err, ErrNotFound):
			m.st.recent.put(key, nil)
		}
	}
	for _, c := range cmds {
		for _, op := range c.entry.GetBatch().GetOps() {
			most = prefetchBytes
			if op.GetExpireRecords() != nil || op.GetAgeRecords() != nil {
				most = min(most, size+MaxDeletedBytes+1) // it leaves the others to the next one
			}
			keysOf(op, one)
			if x := op.GetDeletePrefix(); x != nil && size < prefetchBytes {
				for _, rec := range m.prefetchPrefix(sp, x.Prefix, one) {
					if _, ok := m.st.recent.get(rec.Key); !ok { // else that may be newer than the storage's
						m.st.recent.put(rec.Key, rec)
						size += len(rec.Value)
					}
				}
			}
		}
	}
}

// prefetchPrefix calls one for the keys that are known to begin with prefix, and returns the first records of the others.
func (m *Machine) prefetchPrefix(sp space, prefix []byte, one func([]byte)) []*Record {
	e := m.st.emptiedBy(prefix)
	if e != nil {
		for _, key := range e.since {
			one([]byte(key))
		}
		if e.upto == "" {
			return nil
		}
	}
	var f firstRecords
	_ = f.read(m.db, sp, prefix, e)
	return f.recs
}

// keysOf calls yield for each key of a config record that an operation names.
func keysOf(op *fsmpb.Op, yield func([]byte)) {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_Put:
		yield(k.Put.Key)
	case *fsmpb.Op_Delete:
		yield(k.Delete.Key)
	case *fsmpb.Op_CompareAndSwap:
		yield(k.CompareAndSwap.Key)
	case *fsmpb.Op_Add:
		yield(k.Add.Key)
	case *fsmpb.Op_Txn:
		for _, c := range k.Txn.If {
			yield(c.Key)
		}
		for _, x := range k.Txn.Then {
			yield(keyIn(x))
		}
		for _, x := range k.Txn.Else {
			yield(keyIn(x))
		}
	case *fsmpb.Op_ExpireRecords:
		for _, x := range k.ExpireRecords.Records {
			yield(x.Key)
		}
	case *fsmpb.Op_AgeRecords:
		for _, x := range k.AgeRecords.Records {
			yield(x.Key)
		}
	}
}
