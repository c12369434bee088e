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
	maxClearedPrefixes = 4        // prefixes that were emptied completely
	maxClearedRanges   = 64       // all prefixes, including those whose deletion continues
	maxRewrittenBytes  = 64 << 10 // bytes of keys written since, for each
)

// A clearedRange is a range of keys that DeletePrefix has emptied. The only records in the range
// are those listed in rewritten.
type clearedRange struct {
	prefix    string
	upto      string   // last key of the range; empty for the whole prefix
	rewritten []string // keys in the range that have a record, sorted
	size      int      // bytes of rewritten
}

func (cr *clearedRange) covers(key string) bool {
	return strings.HasPrefix(key, cr.prefix) && (cr.upto == "" || key <= cr.upto)
}

// clearedRangeOf returns the cleared range of a prefix, or nil.
func (st *state) clearedRangeOf(prefix []byte) *clearedRange {
	for _, cr := range st.cleared {
		if cr.prefix == string(prefix) {
			return cr
		}
	}
	return nil
}

// markCleared notes that the keys with prefix, up to upto, have no records except those already
// noted as written since. An empty upto covers the whole prefix.
func (st *state) markCleared(prefix []byte, upto string) {
	if cr := st.clearedRangeOf(prefix); cr == nil {
		st.cleared = append(st.cleared, &clearedRange{prefix: string(prefix), upto: upto})
	} else if upto == "" || cr.upto != "" && upto > cr.upto {
		cr.upto = upto
	}
	// A deletion that continues keeps its range. Without it, each step would have to skip the
	// tombstones of all earlier steps.
	complete := 0
	for i, cr := range slices.Backward(st.cleared) {
		if cr.upto != "" {
			continue
		}
		complete++
		if complete > maxClearedPrefixes {
			st.cleared = slices.Delete(st.cleared, i, i+1)
			break
		}
	}
	if len(st.cleared) > maxClearedRanges {
		st.cleared = slices.Delete(st.cleared, 0, 1)
	}
}

// noteChange updates the cleared ranges for a changed key. It drops a range with too many writes.
func (st *state) noteChange(key []byte, exists bool) {
	for i := len(st.cleared) - 1; i >= 0; i-- {
		cr := st.cleared[i]
		if !cr.covers(string(key)) {
			continue
		}
		switch at, known := slices.BinarySearch(cr.rewritten, string(key)); {
		case exists && !known:
			cr.rewritten = slices.Insert(cr.rewritten, at, string(key))
			cr.size += len(key)
		case !exists && known:
			cr.rewritten = slices.Delete(cr.rewritten, at, at+1)
			cr.size -= len(key)
		}
		if cr.size > maxRewrittenBytes {
			st.cleared = slices.Delete(st.cleared, i, i+1)
		}
	}
}
