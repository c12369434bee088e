package fsm

import "time"

// A Record is one config record.
type Record struct {
	Key     []byte
	Value   []byte
	Create  Revision      // revision at which the key was created
	Mod     Revision      // revision of the last change
	Version int64         // number of writes since creation, starting at 1
	Session Token         // session that the record is attached to; zero if none
	TTL     time.Duration // time from the last change until expiry; zero means never
	Age     time.Duration // with a TTL, the recorded lower bound on the time since Mod
}

// A Timed is a record with a TTL, for an owner to time.
type Timed struct {
	Key []byte
	Mod Revision      // revision of the last change; named by ExpireRecords and AgeRecords
	TTL time.Duration // since that change
	Age time.Duration // lower bound on the time elapsed, as stored in the record; see Timeline.RecordAge
}

// Get returns the record of key. The caller owns the record, whose Key may alias key. Get reads the
// storage, or a cache that every write invalidates, without waiting for Apply, and sees only whole
// entries. It can return ErrNotFound, errClosed, ErrCorrupt or a storage error.
func (m *Machine) Get(key []byte) (Record, error) {
	gen, err := m.keyspace.enter()
	if err != nil {
		return Record{}, err
	}
	defer m.keyspace.leave()
	return m.readCache.get(gen, key, func() (Record, error) { return m.currentRecord(gen, key) })
}

// ValueLength returns the approximate length of key's value in the storage, which may lag. It
// returns 0 if the record is absent or cannot be read. It does not copy the value.
func (m *Machine) ValueLength(key []byte) int {
	gen, err := m.keyspace.enter()
	if err != nil {
		return 0
	}
	defer m.keyspace.leave()
	v, closer, err := m.db.Get(gen.recordKey(nil, key))
	if err != nil {
		return 0
	}
	defer closer.Close()
	if r := (&reader{b: v}); r.extendedLayout() {
		return r.ref().size
	}
	return len(v)
}

// Expiring calls yield for the records that have a TTL, in key order, until yield returns false. It
// reads the storage in chunks without waiting for Apply, so it sees every unchanged record but may
// miss concurrent changes. No lock is held while yield runs. An error comes last, without a record,
// and is errClosed, ErrCorrupt or a storage error.
func (m *Machine) Expiring(yield func(Timed, error) bool) {
	for after := []byte(nil); ; {
		xs, err := m.expiringAfter(after)
		for _, x := range xs {
			if !yield(x, nil) {
				return
			}
			after = x.Key
		}
		if err != nil {
			yield(Timed{}, err)
			return
		}
		if len(xs) < expiringChunk {
			return
		}
	}
}

// expiringChunk is how many records Expiring reads at once.
const expiringChunk = 1000

func (m *Machine) expiringAfter(after []byte) (xs []Timed, err error) {
	gen, err := m.keyspace.enter()
	if err != nil {
		return nil, err
	}
	defer m.keyspace.leave()
	low := gen.ttlKey(nil, after)
	if len(after) > 0 {
		low = append(low, 0)
	}
	err = eachBetween(m.db, low, gen.key(nil, kindTTL+1), func(suffix, value []byte) error {
		if len(xs) == expiringChunk {
			return errStopScan
		}
		x, err := decodeTimed(suffix[1:], value)
		if err == nil {
			xs = append(xs, x)
		}
		return err
	})
	return xs, err
}
