package fsm

import (
	"slices"
	"sort"
)

// Sizes of an ordered, in locks.
const (
	blockLen = 256  // about half of the longest block
	maxLoose = 1024 // that are not sorted yet
)

// ordered keeps locks in the order of their keys, in blocks, so that a page of them is found without looking at the others and none costs
// more than a move within one block to enter. The newest are loose: most locks are gone before anybody lists them, and need no place.
type ordered struct {
	blocks [][]*lock
	loose  indexedSet[*lock]
}

// find is the place in the blocks of the first lock whose key is k or greater.
func (o *ordered) find(k lockKey) (block, at int) {
	block = sort.Search(len(o.blocks), func(i int) bool {
		b := o.blocks[i]
		return b[len(b)-1].key.compare(k) >= 0
	})
	if block == len(o.blocks) {
		return block, 0
	}
	at, _ = slices.BinarySearchFunc(o.blocks[block], k, func(l *lock, k lockKey) int { return l.key.compare(k) })
	return block, at
}

// add enters a lock that is not in it.
func (o *ordered) add(l *lock) {
	if len(o.loose) == maxLoose {
		for _, x := range o.loose.take() {
			o.insert(x)
		}
	}
	o.loose.add(l)
}

// insert gives a lock its place in the blocks.
func (o *ordered) insert(l *lock) {
	i, at := o.find(l.key)
	if i == len(o.blocks) {
		if i == 0 {
			o.blocks = append(o.blocks, nil)
		}
		i = len(o.blocks) - 1
		at = len(o.blocks[i])
	}
	b := slices.Insert(o.blocks[i], at, l)
	if len(b) > 2*blockLen {
		o.blocks = slices.Insert(o.blocks, i+1, slices.Clone(b[blockLen:]))
		clear(b[blockLen:])
		b = b[:blockLen]
	}
	o.blocks[i] = b
}

// remove drops a lock that is in it.
func (o *ordered) remove(l *lock) {
	if o.loose.remove(l) {
		return
	}
	i, at := o.find(l.key)
	if o.blocks[i] = slices.Delete(o.blocks[i], at, at+1); len(o.blocks[i]) == 0 {
		o.blocks = slices.Delete(o.blocks, i, i+1)
	}
}

// from yields the locks whose keys are k or greater, in order. It changes nothing: readers call it side by side.
func (o *ordered) from(k lockKey) func(yield func(*lock) bool) {
	return func(yield func(*lock) bool) {
		loose := slices.DeleteFunc(slices.Clone(o.loose), func(l *lock) bool { return l.key.compare(k) < 0 })
		slices.SortFunc(loose, func(a, b *lock) int { return a.key.compare(b.key) })
		for i, at := o.find(k); i < len(o.blocks); i, at = i+1, 0 {
			for _, l := range o.blocks[i][at:] {
				for ; len(loose) > 0 && loose[0].key.compare(l.key) < 0; loose = loose[1:] {
					if !yield(loose[0]) {
						return
					}
				}
				if !yield(l) {
					return
				}
			}
		}
		slices.Values(loose)(yield)
	}
}
