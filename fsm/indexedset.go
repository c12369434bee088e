package fsm

import "slices"

// An indexedSet is an unordered set whose elements store their own position, so that removal needs
// no search. Positions start at 1; zero means that the element is not in the set.
type indexedSet[T interface{ position() *int }] []T

// add inserts x unless it is already present.
func (s *indexedSet[T]) add(x T) {
	if *x.position() == 0 {
		*s = append(*s, x)
		*x.position() = len(*s)
	}
}

// remove deletes x and reports whether it was present.
func (s *indexedSet[T]) remove(x T) bool {
	at, n := *x.position(), len(*s)
	if at == 0 {
		return false
	}
	last := (*s)[n-1]
	(*s)[at-1], *last.position() = last, at
	*x.position() = 0
	*s = slices.Delete(*s, n-1, n)
	return true
}

// take empties the set and returns its elements.
func (s *indexedSet[T]) take() []T {
	all := *s
	*s = nil
	for _, x := range all {
		*x.position() = 0
	}
	return all
}
