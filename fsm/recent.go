package fsm

// defaultRecent is Options.Recent if that is zero.
const defaultRecent = 128 << 10

// recordBytes is what a record takes beside its key and value, about.
const recordBytes = 256

// recent has the config records that were read or written last, nil for a key without one, so that who changes the same ones again and again waits for
// no storage. It says what the storage does after its next write. Until then it forgets nothing, since the storage does not have the changes yet. Only Apply uses it.
type recent struct {
	young, old map[string]*Record // what is in both counts as it is in young
	size       int                // bytes of young
}

func (r *recent) get(key []byte) (rec *Record, ok bool) {
	if rec, ok = r.young[string(key)]; ok {
		return rec, true
	}
	if rec, ok = r.old[string(key)]; ok {
		r.put(key, rec)
	}
	return rec, ok
}

// put remembers the record of key, which nobody may change from then on.
func (r *recent) put(key []byte, rec *Record) {
	if r.young == nil {
		r.young = map[string]*Record{}
	}
	if was, ok := r.young[string(key)]; ok {
		r.size -= sizeOf(key, was)
	}
	r.young[string(key)] = rec
	r.size += sizeOf(key, rec)
}

// sizeOf is about the memory that a remembered record takes.
func sizeOf(key []byte, rec *Record) int {
	if rec == nil {
		return recordBytes + len(key)
	}
	return recordBytes + len(key) + len(rec.Value)
}

// age forgets what was not used for longest, if there is more than limit.
func (r *recent) age(limit int) {
	if r.size <= limit {
		return
	}
	r.old = r.young
	if r.size > 2*limit {
		r.old = nil
	}
	r.young, r.size = nil, 0
}
