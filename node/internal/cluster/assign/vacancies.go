package assign

import (
	"cmp"
	"container/heap"
)

// vacancies holds the bins that are below their quota, by zone.
type vacancies struct {
	zones  []*binHeap
	byZone map[string]*binHeap
}

func newVacancies(bins []*bin) *vacancies {
	v := &vacancies{byZone: map[string]*binHeap{}}
	for _, b := range bins {
		if len(b.partitions) >= b.quota {
			continue
		}
		h := v.byZone[b.Zone]
		if h == nil {
			h = &binHeap{}
			v.byZone[b.Zone], v.zones = h, append(v.zones, h)
		}
		heap.Push(h, b)
	}
	return v
}

// best returns the least busy bin in the zone of from if it fits, and otherwise the least busy one
// that fits among those of each zone. It returns nil if there is none. From may be nil.
func (v *vacancies) best(from *Worker, fits func(*bin) bool) (best *bin) {
	if from != nil {
		if h := v.byZone[from.Zone]; h != nil && h.Len() > 0 && fits((*h)[0]) {
			return (*h)[0]
		}
	}
	for _, h := range v.zones {
		better := h.Len() > 0 && (best == nil || lessBusy((*h)[0], best))
		if better && fits((*h)[0]) {
			best = (*h)[0]
		}
	}
	return best
}

// filled notes that the bin that best returned has received a partition.
func (v *vacancies) filled(b *bin) {
	h := v.byZone[b.Zone]
	if len(b.partitions) < b.quota {
		heap.Fix(h, 0)
	} else {
		heap.Pop(h)
	}
}

// lessBusy compares by load, and then by the part of the quota that is filled.
func lessBusy(a, b *bin) bool {
	return cmp.Or(
		cmp.Compare(a.pressure(0), b.pressure(0)),
		cmp.Compare(int64(len(a.partitions))*int64(b.quota), int64(len(b.partitions))*int64(a.quota)),
		cmp.Compare(a.order, b.order)) < 0
}

// binHeap has the least busy bin on top.
type binHeap []*bin

func (h binHeap) Len() int           { return len(h) }
func (h binHeap) Less(i, k int) bool { return lessBusy(h[i], h[k]) }
func (h binHeap) Swap(i, k int)      { h[i], h[k] = h[k], h[i] }
func (h *binHeap) Push(b any)        { *h = append(*h, b.(*bin)) }

func (h *binHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
