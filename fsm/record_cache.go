package fsm

// defaultRecent is Options.Recent if that is zero.
const defaultRecent = 128 << 10

// recordBytes is the approximate memory overhead of a cached record.
const recordBytes = 256

// maxCreated is the number of new records after which the cache drops those written only once.
const maxCreated = 256

// A recordCache holds the config records that were last read or written, with nil for an absent
// key, so that repeated changes to the same keys do not wait for the storage. It reflects the
// storage as of the next write, and evicts nothing before then because the storage lacks the
// changes. Only Apply uses it.
type recordCache struct {
	young, old map[string]*row // young takes precedence
	size       int             // bytes of young
	created    int             // records created since dropCreated last dropped any
}

func (r *recordCache) get(key []byte) (rec *row, ok bool) {
	rec, ok = r.young[string(key)]
	if ok {
		return rec, true
	}
	rec, ok = r.old[string(key)]
	if ok {
		r.put(key, rec)
	}
	return rec, ok
}

// put caches the record of key. The record must not be modified afterwards.
func (r *recordCache) put(key []byte, rec *row) {
	if r.young == nil {
		r.young = map[string]*row{}
	}
	if prev, ok := r.young[string(key)]; ok {
		r.size -= cachedSize(key, prev)
	}
	r.young[string(key)] = rec
	r.size += cachedSize(key, rec)
}

// cachedSize returns the approximate memory that a cached record takes.
func cachedSize(key []byte, rec *row) int {
	if rec == nil {
		return recordBytes + len(key)
	}
	return recordBytes + len(key) + len(rec.Value)
}

// dropCreated drops the records that were written only once, if there are many. A stream of new keys
// would otherwise fill the cache and displace the records in use. The storage must have all changes.
func (r *recordCache) dropCreated() {
	if r.created < maxCreated {
		return
	}
	r.created = 0
	for key, rec := range r.young {
		if rec != nil && rec.Version == 1 {
			r.size -= cachedSize(rec.Key, rec)
			delete(r.young, key)
			// The old generation may have an earlier record of the key, which the next read would find.
			delete(r.old, key)
		}
	}
}

// evict drops the least recently used generation if the young one exceeds limit.
func (r *recordCache) evict(limit int) {
	if r.size <= limit {
		return
	}
	r.old = r.young
	if r.size > 2*limit {
		r.old = nil
	}
	r.young, r.size = nil, 0
}
