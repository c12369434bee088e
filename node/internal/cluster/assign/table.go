package assign

// MaxPartitions is the size of the largest table. Its encoding must fit into one record.
const MaxPartitions = 1 << 17

// A Reason says why a partition was last moved. The values are stored, in three bits.
type Reason uint8

// The reasons.
const (
	NoRoom  Reason = iota // no worker can take the partition
	Placed                // the partition had no worker
	Failed                // its worker was gone
	Left                  // its worker was leaving, or of a later tier
	Count                 // its worker had more than its quota
	Load                  // its worker was too busy
	Split                 // it follows the partition that it was split from
	OverCap               // its worker had more than its cap
)

// A Slot is the assignment of one partition. An empty Worker means that it has none.
type Slot struct {
	Worker string
	Reason Reason
}

// A Table has the slot of each partition.
type Table []Slot

// A Move gives a partition a new slot.
type Move struct {
	Partition int
	Slot
}

// Resized returns a copy of the table with size slots, which must be a multiple of its length. A
// new partition stays with the worker of the partition that it is split from.
func (t Table) Resized(size int) Table {
	out := make(Table, size)
	if copy(out, t) == size || len(t) == 0 {
		return out
	}
	for p := range out {
		if worker := t[p%len(t)].Worker; worker != "" {
			out[p] = Slot{worker, Split}
		}
	}
	return out
}
