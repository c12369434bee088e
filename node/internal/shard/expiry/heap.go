package expiry

import (
	"container/heap"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// heapEntry holds an item's next deadline and its position in a deadline heap.
type heapEntry struct {
	at    time.Duration
	index int // 1-based heap index; 0 if the item is in no heap
}

func (t *heapEntry) timed() *heapEntry { return t }

// deadlineHeap is a heap of items ordered by deadline. It lets a loop visit only the items that are
// due, however many others there are. It is not safe for concurrent use.
type deadlineHeap[T interface{ timed() *heapEntry }] struct {
	h      deadlineOrder[T]
	sooner chan struct{} // if not nil, signaled when the earliest deadline moves forward
}

// put inserts x with the given deadline, or reschedules x if it is already present.
func (a *deadlineHeap[T]) put(x T, at time.Duration) {
	if at < a.next() {
		syncx.Wake(a.sooner)
	}
	t := x.timed()
	t.at = at
	if t.index == 0 {
		heap.Push(&a.h, x)
		return
	}
	heap.Fix(&a.h, t.index-1)
}

func (a *deadlineHeap[T]) remove(x T) {
	if t := x.timed(); t.index != 0 {
		heap.Remove(&a.h, t.index-1)
	}
}

// popDue removes and returns the earliest item if its deadline has been reached.
func (a *deadlineHeap[T]) popDue(now time.Duration) (x T, ok bool) {
	if a.next() > now {
		return x, false
	}
	return heap.Pop(&a.h).(T), true
}

// next returns the earliest deadline, or never if the heap is empty.
func (a *deadlineHeap[T]) next() time.Duration {
	if len(a.h) == 0 {
		return syncx.Never
	}
	return a.h[0].timed().at
}

// deadlineOrder implements heap.Interface, ordered by deadline.
type deadlineOrder[T interface{ timed() *heapEntry }] []T

func (h deadlineOrder[T]) Len() int { return len(h) }

func (h deadlineOrder[T]) Less(i, j int) bool { return h[i].timed().at < h[j].timed().at }

func (h deadlineOrder[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timed().index, h[j].timed().index = i+1, j+1
}

func (h *deadlineOrder[T]) Push(x any) {
	*h = append(*h, x.(T))
	(*h)[len(*h)-1].timed().index = len(*h)
}

func (h *deadlineOrder[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = *new(T)
	*h = (*h)[:last]
	x.timed().index = 0
	return x
}
