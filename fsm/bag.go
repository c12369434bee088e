package fsm

import "slices"

// A bag has things in no order. Each knows its place in it, from 1, zero if it has none: so it leaves without a search.
type bag[T interface{ place() *int }] []T

// add enters x, unless it is in it.
func (b *bag[T]) add(x T) {
	if *x.place() == 0 {
		*b = append(*b, x)
		*x.place() = len(*b)
	}
}

// remove drops x, and says whether it was in it.
func (b *bag[T]) remove(x T) bool {
	at, n := *x.place(), len(*b)
	if at == 0 {
		return false
	}
	last := (*b)[n-1]
	(*b)[at-1], *last.place() = last, at
	*x.place() = 0
	*b = slices.Delete(*b, n-1, n)
	return true
}

// take returns all that it has, and leaves it empty.
func (b *bag[T]) take() []T {
	all := *b
	*b = nil
	for _, x := range all {
		*x.place() = 0
	}
	return all
}
