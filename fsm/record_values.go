package fsm

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// From format 2 on, a value of at least minSeparate bytes is stored once, under the position of the
// change that wrote it. The record, that change and the change that later replaces the record only
// refer to the value. It is deleted together with the replacing change; see sweepHistory.
//
// Shorter values are copied, because a copy costs less than a second read.
const minSeparate = 256

// A valueRef describes a value that is stored separately. The revision of its position is the
// record's Mod. The zero valueRef means that the value is stored inline.
type valueRef struct {
	n    uint32 // number of the change within the revision
	size int
}

// A row is a config record as the machine stores it. If the row was read from the storage and has a
// separate value, Value is nil. Replacing or deleting a record therefore does not read its value.
type row struct {
	Record
	ref valueRef
}

// separate reports whether the row exists and has a separate value.
func (r *row) separate() bool { return r != nil && r.ref.size > 0 }

// lacksValue reports whether the row exists and its value has yet to be read.
func (r *row) lacksValue() bool { return r.separate() && r.Value == nil }

// size returns the length of the value, whether or not it has been read.
func (r *row) size() int { return max(r.ref.size, len(r.Value)) }

// valuePos returns the position of a separate value.
func (r *row) valuePos() historyPos { return historyPos{r.Mod, r.ref.n} }

// withValue returns r, or a copy of r with the value from src if r lacks its value.
func withValue(src source, gen generationPrefix, r *row) (*row, error) {
	if !r.lacksValue() {
		return r, nil
	}
	value, _, err := get(src, gen.valueKey(nil, r.valuePos()))
	if err != nil {
		return nil, err
	}
	full := *r
	full.Value = value
	return &full, full.checkValue(value)
}

func (r *row) checkValue(value []byte) error {
	if len(value) != r.ref.size {
		return fmt.Errorf("%w: value of %q at revision %d has %d bytes, not %d", ErrCorrupt, r.Key, r.Mod, len(value), r.ref.size)
	}
	return nil
}

// fullRecord returns the record of a row with its value. The caller owns the value if it owns the
// row.
func (v view) fullRecord(r *row) (Record, error) {
	if !r.lacksValue() {
		return r.Record, nil
	}
	value, err := v.peekValue(r)
	rec := r.Record
	rec.Value = bytes.Clone(value)
	return rec, err
}

// peekValue returns the separate value of a row. The value is valid until the view's next read.
func (v view) peekValue(r *row) (value []byte, err error) {
	if e := v.pending.at(r.valuePos()); e != nil {
		value = e.rec.Value
	} else {
		value, err = v.seeker.get(v.gen.valueKey(v.seeker.key[:0], r.valuePos()))
		if err != nil {
			return nil, err
		}
	}
	return value, r.checkValue(value)
}

// A seeker reads single keys that must exist. It keeps one iterator open, which is much faster than
// separate reads if the keys are close to each other.
type seeker struct {
	src source
	it  *pebble.Iterator // nil before the first read
	key []byte           // the last key; the caller may reuse it as scratch
}

// get returns the value of key, which is valid until the next call.
func (s *seeker) get(key []byte) ([]byte, error) {
	s.key = key
	if s.it == nil {
		gen := generationPrefix(key[:prefixLen])
		it, err := s.src.NewIter(&pebble.IterOptions{LowerBound: gen[:], UpperBound: gen.end()})
		if err != nil {
			return nil, err
		}
		s.it = it
	}
	if !s.it.SeekGE(key) || !bytes.Equal(s.it.Key(), key) {
		if err := s.it.Error(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: key %q is missing", ErrCorrupt, key[prefixLen:])
	}
	return s.it.ValueAndErr()
}

// closeAfter closes the seeker and returns err, together with any error from closing.
func (s *seeker) closeAfter(err error) error {
	if s.it == nil {
		return err
	}
	if cerr := s.it.Close(); cerr != nil {
		return errors.Join(err, cerr)
	}
	return err
}
