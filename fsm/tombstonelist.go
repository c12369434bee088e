package fsm

import "slices"

// A tombstoneList keeps elements in insertion order. A removed element stays as a tombstone, which
// reads skip, until tombstones make up half of the list. Removal therefore takes amortised constant
// time.
type tombstoneList[T interface{ isGone() bool }] struct {
	list []T
	gone int
}

func (l *tombstoneList[T]) add(x T) { l.list = append(l.list, x) }

// noteGone records that n more elements are gone, and may compact the list. Compaction also drops
// elements that are gone but not yet reported; the caller must still report those.
func (l *tombstoneList[T]) noteGone(n int) {
	l.gone += n
	if l.gone*2 < len(l.list) {
		return
	}
	live := make([]T, 0, l.len())
	l.all(func(x T) bool { live = append(live, x); return true })
	l.gone -= len(l.list) - len(live)
	l.list = live
}

// len returns the number of elements that were not reported as gone.
func (l *tombstoneList[T]) len() int { return len(l.list) - l.gone }

// all yields the elements that are not gone.
func (l *tombstoneList[T]) all(yield func(T) bool) {
	for _, x := range l.list {
		if !x.isGone() && !yield(x) {
			return
		}
	}
}

// sort sorts a list that has no tombstones.
func (l *tombstoneList[T]) sort(compare func(a, b T) int) { slices.SortFunc(l.list, compare) }
