package node

import (
	"container/heap"
	"math"
	"time"
)

// never is later than any other instant.
const never = time.Duration(math.MaxInt64)

// timing holds an item's next deadline and its position in a deadline heap.
type timing struct {
	at    time.Duration
	place int // 1-based heap index; 0 if the item is in no heap
}

func (t *timing) timed() *timing { return t }

// agenda is a heap of items ordered by deadline. It lets a loop visit only the items that are due,
// however many others there are. It is not safe for concurrent use.
type agenda[T interface{ timed() *timing }] struct{ h timeHeap[T] }

// put inserts x with the given deadline, or reschedules x if it is already present.
func (a *agenda[T]) put(x T, at time.Duration) {
	t := x.timed()
	t.at = at
	if t.place == 0 {
		heap.Push(&a.h, x)
		return
	}
	heap.Fix(&a.h, t.place-1)
}

func (a *agenda[T]) remove(x T) {
	if t := x.timed(); t.place != 0 {
		heap.Remove(&a.h, t.place-1)
	}
}

// due removes and returns the earliest item if its deadline has been reached.
func (a *agenda[T]) due(now time.Duration) (x T, ok bool) {
	if a.next() > now {
		return x, false
	}
	return heap.Pop(&a.h).(T), true
}

// next returns the earliest deadline, or never if the heap is empty.
func (a *agenda[T]) next() time.Duration {
	if len(a.h) == 0 {
		return never
	}
	return a.h[0].timed().at
}

// timeHeap implements heap.Interface, ordered by deadline.
type timeHeap[T interface{ timed() *timing }] []T

func (h timeHeap[T]) Len() int           { return len(h) }
func (h timeHeap[T]) Less(i, j int) bool { return h[i].timed().at < h[j].timed().at }

func (h timeHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timed().place, h[j].timed().place = i+1, j+1
}

func (h *timeHeap[T]) Push(x any) {
	*h = append(*h, x.(T))
	(*h)[len(*h)-1].timed().place = len(*h)
}

func (h *timeHeap[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = *new(T)
	*h = (*h)[:last]
	x.timed().place = 0
	return x
}
