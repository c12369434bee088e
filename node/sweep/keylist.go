package sweep

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

const (
	// shareTime is how long a failed call of Keys also answers the parts that ask after its start.
	shareTime = time.Second
	// keepTime is how long a node keeps the result of Keys after its latest use. Each run keeps only its own keys.
	keepTime = time.Minute
)

// A keyList is the result of a call of Keys. A node needs only the keys of its own parts in order, so it sorts each part
// at its first use.
type keyList struct {
	result
	pass   pass
	expiry *time.Timer

	parts    [][]string // by index; the user's slice until the first call of keysAfter
	isSorted []bool     // by index
}

// answers reports whether the list can answer a query that was made at the given time.
func (l *keyList) answers(q query, asked time.Time) bool {
	age := asked.Sub(l.began)
	switch {
	case q.pass != pass{} && q.pass != l.pass: // Keys may depend on the round; see RoundOf.
		return false
	case l.err != nil:
		return age <= shareTime
	default:
		return q.pass != pass{} || age <= maxPause
	}
}

// keysAfter returns the sorted keys of a part that follow a key. The empty key therefore never appears.
func (l *keyList) keysAfter(id loops.ID, after string) []string {
	if len(l.isSorted) != id.Size {
		l.divide(id.Size)
	}
	if !l.isSorted[id.Index] {
		slices.Sort(l.parts[id.Index])
		l.parts[id.Index] = slices.Compact(l.parts[id.Index])
		l.isSorted[id.Index] = true
	}
	next, _ := slices.BinarySearch(l.parts[id.Index], after+"\x00")
	return l.parts[id.Index][next:]
}

// divide copies the keys into a number of parts. Pools divide their keys by the same hash as shards.
func (l *keyList) divide(size int) {
	total := 0
	for _, keys := range l.parts {
		total += len(keys)
	}
	parts := make([][]string, size)
	for i := range parts {
		parts[i] = make([]string, 0, total/size+total/size/16) // The spare room saves most parts a copy.
	}
	for _, keys := range l.parts {
		for _, key := range keys {
			index := node.ShardOf(key, size) - 1
			parts[index] = append(parts[index], key)
		}
	}
	l.parts = parts
	l.isSorted = make([]bool, size)
}
