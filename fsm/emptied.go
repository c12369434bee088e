package fsm

import (
	"slices"
	"strings"
)

// Deleted keys stay in the storage for a while, and a search for the first record of a prefix has
// to skip all of them. So the machine remembers the ranges that the last few DeletePrefix
// operations emptied. This cache is dropped with the rest of the state in memory, and affects only
// speed.
const (
	maxEmptied  = 4        // prefixes that were emptied completely
	maxEmptying = 64       // all prefixes, including those whose deletion continues
	maxSince    = 64 << 10 // bytes of keys written since, for each
)

// emptied records that the keys with a prefix, up to a given key, have no records except those that
// were written since.
type emptied struct {
	prefix string
	upto   string   // last key of the range; empty for the whole prefix
	since  []string // keys in the range that have a record, sorted
	size   int      // bytes of since
}

func (e *emptied) covers(key string) bool {
	return strings.HasPrefix(key, e.prefix) && (e.upto == "" || key <= e.upto)
}

// emptiedBy returns the emptied range of a prefix, or nil.
func (st *state) emptiedBy(prefix []byte) *emptied {
	for _, e := range st.emptied {
		if e.prefix == string(prefix) {
			return e
		}
	}
	return nil
}

// empty notes that the keys with prefix, up to upto, have no records except those already noted as
// written since. An empty upto covers the whole prefix.
func (st *state) empty(prefix []byte, upto string) {
	if e := st.emptiedBy(prefix); e == nil {
		st.emptied = append(st.emptied, &emptied{prefix: string(prefix), upto: upto})
	} else if upto == "" || e.upto != "" && upto > e.upto {
		e.upto = upto
	}
	// A deletion that continues keeps its range. Without it, each step would have to skip the
	// tombstones of all earlier steps.
	complete := 0
	for i, e := range slices.Backward(st.emptied) {
		if e.upto != "" {
			continue
		}
		if complete++; complete > maxEmptied {
			st.emptied = slices.Delete(st.emptied, i, i+1)
			break
		}
	}
	if len(st.emptied) > maxEmptying {
		st.emptied = slices.Delete(st.emptied, 0, 1)
	}
}

// noteChange updates the emptied ranges for a changed key. It drops a range with too many writes.
func (st *state) noteChange(key []byte, exists bool) {
	for i := len(st.emptied) - 1; i >= 0; i-- {
		e := st.emptied[i]
		if !e.covers(string(key)) {
			continue
		}
		switch at, known := slices.BinarySearch(e.since, string(key)); {
		case exists && !known:
			e.since = slices.Insert(e.since, at, string(key))
			e.size += len(key)
		case !exists && known:
			e.since = slices.Delete(e.since, at, at+1)
			e.size -= len(key)
		}
		if e.size > maxSince {
			st.emptied = slices.Delete(st.emptied, i, i+1)
		}
	}
}
