package assign

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// stepVersion is the first byte of an encoded step.
const stepVersion = 1

// reasonBits is how many low bits of an encoded slot hold the reason.
const reasonBits = 3

var errMalformed = errors.New("the step is malformed")

// A Step is one change of a table. A pool's plan is stored as a full step and the steps after it,
// so that a change costs each watcher only as many bytes as it moves.
type Step struct {
	Full  bool   // the step applies to an empty table instead of the previous one
	Size  int    // number of partitions after the step
	Moves []Move // in order of their partitions
}

// FullStep returns the step that leads from nothing to t.
func FullStep(t Table) Step {
	s := Step{Full: true, Size: len(t)}
	for p, slot := range t {
		if slot != (Slot{}) {
			s.Moves = append(s.Moves, Move{p, slot})
		}
	}
	return s
}

// Apply returns the table that results from the step. It does not change t.
func (s Step) Apply(t Table) (Table, error) {
	if s.Full {
		t = nil
	} else if len(t) == 0 || s.Size%len(t) != 0 {
		return nil, fmt.Errorf("a step for %d partitions cannot follow a plan for %d", s.Size, len(t))
	}
	t = t.Resized(s.Size)
	for _, m := range s.Moves {
		t[m.Partition] = m.Slot
	}
	return t, nil
}

// Encode returns the version, and then these as unsigned varints:
//
//	size<<1 | full
//	the number of workers, and for each its length and its bytes
//	for each move, the number of partitions skipped and worker<<3 | reason
//
// Workers are numbered from 1, and 0 means none.
func (s Step) Encode() []byte {
	numbers := map[string]uint64{"": 0}
	var workers, moves []byte
	next := 0
	for _, m := range s.Moves {
		number, ok := numbers[m.Worker]
		if !ok {
			number = uint64(len(numbers))
			numbers[m.Worker] = number
			workers = append(binary.AppendUvarint(workers, uint64(len(m.Worker))), m.Worker...)
		}
		moves = binary.AppendUvarint(moves, uint64(m.Partition-next))
		moves = binary.AppendUvarint(moves, number<<reasonBits|uint64(m.Reason))
		next = m.Partition + 1
	}
	head := uint64(s.Size) << 1
	if s.Full {
		head |= 1
	}
	b := binary.AppendUvarint([]byte{stepVersion}, head)
	b = binary.AppendUvarint(b, uint64(len(numbers)-1))
	return append(append(b, workers...), moves...)
}

// DecodeStep is the inverse of Step.Encode.
func DecodeStep(b []byte) (Step, error) {
	if len(b) == 0 {
		return Step{}, errMalformed
	}
	if b[0] != stepVersion {
		return Step{}, fmt.Errorf("the step has version %d, and this program reads version %d", b[0], stepVersion)
	}
	r := reader{rest: b[1:]}
	head := r.below(2*MaxPartitions + 2)
	s := Step{Full: head&1 == 1, Size: head >> 1}
	workers := []string{""}
	for range r.below(len(r.rest)) {
		workers = append(workers, string(r.bytes(r.below(len(r.rest)))))
	}
	s.Moves = slices.Grow(s.Moves, min(s.Size, len(r.rest)/2))
	for next := 0; len(r.rest) > 0; {
		p := next + r.below(s.Size-next)
		slot := r.below(len(workers) << reasonBits)
		s.Moves = append(s.Moves, Move{p, Slot{workers[slot>>reasonBits], Reason(slot & (1<<reasonBits - 1))}})
		next = p + 1
	}
	if r.failed || s.Size == 0 {
		return Step{}, errMalformed
	}
	return s, nil
}

// A reader consumes bytes. After a failure it has no bytes left and returns zero values.
type reader struct {
	rest   []byte
	failed bool
}

// below reads an unsigned varint that must be less than limit.
func (r *reader) below(limit int) int {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v >= uint64(limit) {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return int(v)
}

func (r *reader) bytes(n int) []byte {
	if n > len(r.rest) {
		r.rest, r.failed = nil, true
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}
