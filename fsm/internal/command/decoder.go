package command

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Numbers of fields in command.proto.
const (
	fieldBatch  = 4 // of an Entry
	fieldOps    = 2 // of a Batch
	fieldLock   = 23
	fieldUnlock = 24
	fieldPut    = 26
)

// A Decoder is like Parse, but its operations are valid only until the next Reset, because
// it decodes the most common ones into reused memory. Names, keys and values are newly allocated
// and may be retained, except for the name in an Unlock. The zero value is ready to use.
type Decoder struct {
	list    []*fsmpb.Op // of all entries, one after the other
	ops     slab[fsmpb.Op]
	locks   slab[oneof[fsmpb.Op_Lock, fsmpb.Lock]]
	unlocks slab[unlockBuffer]
	puts    slab[oneof[fsmpb.Op_Put, fsmpb.Put]]
}

// A oneof holds an operation's protobuf wrapper together with the body that the wrapper points to.
type oneof[W, B any] struct {
	wrapper W
	body    B
}

// An unlockBuffer is an Unlock with room for a short name.
type unlockBuffer struct {
	oneof[fsmpb.Op_Unlock, fsmpb.Unlock]
	name [40]byte
}

// Parse decodes an entry. It leaves malformed entries to the function [Parse].
func (d *Decoder) Parse(data []byte) *fsmpb.Entry {
	e := new(fsmpb.Entry)
	ok := splitField(data, e, fieldBatch, func(batch []byte) bool {
		if e.GetBatch() == nil {
			e.Body = &fsmpb.Entry_Batch{Batch: &fsmpb.Batch{}}
		}
		b := e.GetBatch()
		first := len(d.list) - len(b.Ops) // the batch may come in parts
		return splitField(batch, b, fieldOps, func(data []byte) bool {
			op := d.op(data)
			d.list = append(d.list, op)
			b.Ops = d.list[first:len(d.list):len(d.list)]
			return op.UnmarshalVT(data) == nil
		})
	})
	if !ok {
		return Parse(data)
	}
	return e
}

// op returns an empty operation to decode data into. If a common kind follows the leading varint
// fields of data, the operation has an empty body of that kind, which the generated decoder fills.
func (d *Decoder) op(data []byte) *fsmpb.Op {
	number, typ, tag := protowire.ConsumeTag(data)
	for tag > 0 && typ == protowire.VarintType {
		_, n := protowire.ConsumeVarint(data[tag:])
		data = data[tag+max(n, 0):]
		number, typ, tag = protowire.ConsumeTag(data)
	}
	op := d.ops.next()
	switch number {
	case fieldLock:
		k := d.locks.next()
		k.wrapper.Lock, op.Kind = &k.body, &k.wrapper
	case fieldUnlock:
		k := d.unlocks.next()
		k.wrapper.Unlock, op.Kind, k.body.Name = &k.body, &k.wrapper, k.name[:0]
	case fieldPut:
		k := d.puts.next()
		k.wrapper.Put, op.Kind = &k.body, &k.wrapper
	}
	return op
}

// Reset invalidates all decoded operations.
func (d *Decoder) Reset() {
	clear(d.list)
	d.list = d.list[:0]
	if cap(d.list) > 2*maxSlab {
		d.list = nil
	}
	d.ops.reset()
	d.locks.reset()
	d.unlocks.reset()
	d.puts.reset()
}

// splitField passes the messages in one field of data to each, and decodes the other fields into m,
// all in order. It reports whether it succeeded.
func splitField(data []byte, m interface{ UnmarshalVT([]byte) error }, field protowire.Number, each func([]byte) bool) bool {
	for len(data) > 0 {
		number, typ, tag := protowire.ConsumeTag(data)
		if tag < 0 {
			return false
		}
		if number == field && typ == protowire.BytesType {
			inner, n := protowire.ConsumeBytes(data[tag:])
			if n < 0 || !each(inner) {
				return false
			}
			data = data[tag+n:]
			continue
		}
		n := protowire.ConsumeFieldValue(number, typ, data[tag:])
		if n < 0 || m.UnmarshalVT(data[:tag+n]) != nil {
			return false
		}
		data = data[tag+n:]
	}
	return true
}

// maxSlab is the largest capacity of a slab, enough for a full entry.
const maxSlab = 1024

// A slab hands out zero values, and after a reset the same ones again.
type slab[T any] struct{ used []T }

func (s *slab[T]) next() *T {
	n := len(s.used)
	if n == cap(s.used) { // those that were handed out stay where they are
		s.used, n = make([]T, 0, min(2*n+1, maxSlab)), 0
	}
	s.used = s.used[:n+1]
	return &s.used[n]
}

func (s *slab[T]) reset() {
	clear(s.used)
	s.used = s.used[:0]
}
