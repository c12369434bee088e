package fsm

import (
	"iter"
	"slices"
	"strings"

	"github.com/google/btree"
)

const (
	treeDegree  = 32
	maxUnsorted = 1024 // locks that a lockIndex keeps outside its tree
)

// A lockIndex orders locks by key, so that a page of them can be listed without reading the others.
// Each lock is either in tree or in unsorted. New locks stay unsorted at first: most are released
// before anyone lists them, and so never pay for a place in the tree.
type lockIndex struct {
	tree     *btree.BTreeG[*lock]
	unsorted indexedSet[*lock]
}

func newLockIndex() lockIndex {
	return lockIndex{tree: btree.NewG(treeDegree, func(a, b *lock) bool { return byKey(a, b) < 0 })}
}

// add inserts a lock that is not in the index.
func (idx *lockIndex) add(l *lock) {
	if len(idx.unsorted) == maxUnsorted {
		for _, x := range idx.unsorted.take() {
			idx.tree.ReplaceOrInsert(x)
		}
	}
	idx.unsorted.add(l)
}

// remove deletes a lock that is in the index.
func (idx *lockIndex) remove(l *lock) {
	if !idx.unsorted.remove(l) {
		idx.tree.Delete(l)
	}
}

// from yields the locks whose keys are k or greater, in order. It may omit locks whose names lack
// the prefix, so that a reader of one name does not pay for sorting all new locks. Readers may call
// it concurrently.
func (idx *lockIndex) from(k lockKey, prefix string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		first := &lock{key: k}
		var rest []*lock
		for _, l := range idx.unsorted {
			if strings.HasPrefix(l.key.name, prefix) && byKey(l, first) >= 0 {
				rest = append(rest, l)
			}
		}
		slices.SortFunc(rest, byKey)
		more := true
		idx.tree.AscendGreaterOrEqual(first, func(l *lock) bool {
			for ; more && len(rest) > 0 && byKey(rest[0], l) < 0; rest = rest[1:] {
				more = yield(rest[0])
			}
			more = more && yield(l)
			return more
		})
		if more {
			slices.Values(rest)(yield)
		}
	}
}

func byKey(a, b *lock) int { return a.key.compare(b.key) }
