package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// appendRecord appends the long layout if the record has a TTL.
func appendRecord(b []byte, rec *Record) []byte {
	if rec.TTL == 0 {
		b = append(b, layoutShort)
	} else {
		b = append(b, layoutLong)
	}
	b = binary.AppendUvarint(b, uint64(rec.Create))
	b = binary.AppendUvarint(b, uint64(rec.Mod))
	b = binary.AppendUvarint(b, uint64(rec.Version))
	b = binary.AppendUvarint(b, uint64(rec.Session))
	if rec.TTL != 0 {
		b = binary.AppendUvarint(b, uint64(rec.TTL))
		b = binary.AppendUvarint(b, uint64(rec.Age))
	}
	return appendBytes(b, rec.Value)
}

// appendRow appends a row. A row with a separate value is a reference and a record without value.
func appendRow(b []byte, r *row) []byte {
	if !r.separate() {
		return appendRecord(b, &r.Record)
	}
	rec := r.Record
	rec.Value = nil
	return appendRecord(appendRef(append(b, layoutExtended), r.ref), &rec)
}

func decodeRow(key, b []byte) (*row, error) {
	x, err := peekRow(key, b)
	x.Record = x.clone()
	return &x, err
}

// peekRow is like decodeRow, but the row's key and value point into the arguments.
func peekRow(key, b []byte) (x row, err error) {
	r := &reader{b: b}
	if r.extendedLayout() {
		x.ref = r.ref()
	}
	x.Record, err = peekRecord(key, r.b)
	twoValues := x.separate() && len(x.Value) > 0
	if err == nil && (r.corrupt || twoValues) {
		err = fmt.Errorf("%w: config record with a separate value", ErrCorrupt)
	}
	return x, err
}

func appendRef(b []byte, ref valueRef) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(ref.n)), uint64(ref.size))
}

func (r *reader) ref() valueRef {
	n, size := r.uint32(), r.uint32()
	r.corrupt = r.corrupt || size == 0 || size > MaxValue
	return valueRef{n, int(size)}
}

// clone returns the record with copies of its key and value. An empty value becomes nil.
func (r Record) clone() Record {
	r.Key, r.Value = append([]byte(nil), r.Key...), append([]byte(nil), r.Value...)
	return r
}

// peekRecord decodes a record whose key and value point into the arguments.
func peekRecord(key, b []byte) (Record, error) {
	r := &reader{b: b}
	timed := r.longLayout()
	rec := Record{Key: key, Create: r.revision(), Mod: r.revision()}
	version := r.uint()
	r.corrupt = r.corrupt || version > math.MaxInt64 || len(key) == 0 || len(key) > MaxKey
	rec.Version, rec.Session = int64(version), Token(r.uint())
	if timed {
		rec.TTL = r.duration(MaxRecordTTL)
		rec.Age = r.duration(rec.TTL)
		r.corrupt = r.corrupt || rec.TTL == 0 || rec.Session != 0
	}
	rec.Value = r.peekBytes(MaxValue)
	return rec, r.finish("config record")
}

// appendTimed appends a record's entry in the TTL index.
func appendTimed(b []byte, rec *Record) []byte {
	b = binary.AppendUvarint(append(b, layoutShort), uint64(rec.Mod))
	b = binary.AppendUvarint(b, uint64(rec.TTL))
	return binary.AppendUvarint(b, uint64(rec.Age))
}

func decodeTimed(key, b []byte) (Timed, error) {
	r := newReader(b)
	x := Timed{Key: append([]byte(nil), key...), Mod: r.revision(), TTL: r.duration(MaxRecordTTL)}
	x.Age = r.duration(x.TTL)
	r.corrupt = r.corrupt || x.TTL == 0
	return x, r.finish("expiring record")
}

// Flags of a stored change.
const (
	flagHasNew      = 1 // a record exists after the change
	flagHasOld      = 2 // a record existed before it
	flagNewSeparate = 4 // the new record has a separate value; format 2
	flagOldSeparate = 8 // the old record has a separate value; format 2
)

// flags returns the flags of the stored change.
func (e *edit) flags() (flags byte) {
	for i, set := range [...]bool{e.rec != nil, e.old != nil, e.rec.separate(), e.old.separate()} {
		if set {
			flags |= 1 << i
		}
	}
	return flags
}

// appendEdit appends a change. Its position is in its key, and fields that follow from the revision
// and the old record are not stored.
func appendEdit(b []byte, e *edit) []byte {
	b = appendBytes(append(b, layoutShort, e.flags()), e.key)
	b = binary.AppendUvarint(b, uint64(e.at))
	if e.rec != nil {
		b = appendRecordFields(b, e.rec)
	}
	if old := e.old; old != nil {
		b = binary.AppendUvarint(b, uint64(old.Create))
		b = binary.AppendUvarint(b, uint64(old.Mod))
		b = binary.AppendUvarint(b, uint64(old.Version))
		b = appendRecordFields(b, old)
	}
	return b
}

// decodeEdit decodes the change at a position. The result shares no memory with b.
func decodeEdit(rev Revision, n uint32, b []byte) (edit, error) {
	r := newReader(b)
	flags := r.byte()
	e := edit{rev: rev, n: n, key: r.bytes(MaxKey), at: int64(r.uint())}
	if flags&flagHasNew != 0 {
		e.rec = &row{Record: Record{Key: e.key, Create: rev, Mod: rev, Version: 1}}
		r.recordFields(e.rec, flags&flagNewSeparate != 0)
		r.corrupt = r.corrupt || e.rec.separate() && e.rec.ref.n != n
	}
	if flags&flagHasOld != 0 {
		old := &row{Record: Record{Key: e.key, Create: r.revision(), Mod: r.revision()}}
		version := r.uint()
		r.corrupt = r.corrupt || version == 0 || version >= math.MaxInt64 || old.Create == 0 || old.Create > old.Mod || old.Mod >= rev
		old.Version = int64(version)
		r.recordFields(old, flags&flagOldSeparate != 0)
		e.old = old
		if e.rec != nil {
			e.rec.Create, e.rec.Version = old.Create, old.Version+1
		}
	}
	r.corrupt = r.corrupt || flags == 0 || flags != e.flags() || len(e.key) == 0
	return e, r.finish("change")
}

// peekChange returns the key of a stored change, which is a part of b, and its flags.
func peekChange(b []byte) (key []byte, flags byte, err error) {
	if len(b) > 2 && b[0] == layoutShort {
		n, k := binary.Uvarint(b[2:])
		if k > 0 && n <= uint64(len(b)-2-k) {
			return b[2+k : 2+k+int(n)], b[1], nil
		}
	}
	return nil, 0, fmt.Errorf("%w: change of %d bytes", ErrCorrupt, len(b))
}

// appendRecordFields appends the fields that a change stores for both the old and the new record.
func appendRecordFields(b []byte, rec *row) []byte {
	b = binary.AppendUvarint(b, uint64(rec.Session))
	b = binary.AppendUvarint(b, uint64(rec.TTL))
	if rec.separate() {
		return appendRef(b, rec.ref)
	}
	return appendBytes(b, rec.Value)
}

func (r *reader) recordFields(rec *row, separate bool) {
	rec.Session, rec.TTL = Token(r.uint()), r.duration(MaxRecordTTL)
	r.corrupt = r.corrupt || rec.Session != 0 && rec.TTL != 0
	if separate {
		rec.ref = r.ref()
	} else {
		rec.Value = r.bytes(MaxValue)
	}
}

// toMessage and fromMessage share the key and the value.
func toMessage(rec *Record) *fsmpb.Record {
	return &fsmpb.Record{Key: rec.Key, Value: rec.Value, Create: uint64(rec.Create), Mod: uint64(rec.Mod),
		Version: rec.Version, Session: uint64(rec.Session), Ttl: int64(rec.TTL), Age: int64(rec.Age)}
}

func fromMessage(rec *fsmpb.Record) *Record {
	return &Record{Key: rec.Key, Value: rec.Value, Create: Revision(rec.Create), Mod: Revision(rec.Mod),
		Version: rec.Version, Session: Token(rec.Session), TTL: time.Duration(rec.Ttl), Age: time.Duration(rec.Age)}
}
