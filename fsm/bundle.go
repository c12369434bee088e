package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// bundleBytes is the approximate size at which a bundle is full.
const bundleBytes = 1 << 10

// A bundle holds results that one session got from one entry. They are stored as one record, which
// is deleted with the last of them. Most results are needed only briefly, and a record for each
// would be a large share of all writes.
type bundle struct {
	session *session
	first   uint64   // the operation that it is stored under
	seqs    []uint64 // its operations in entry order; may include forgotten ones
	live    int      // results that are not forgotten
	size    int      // approximate stored size in bytes
	dirty   bool     // to be packed at the end of the current entry
	packed  []byte   // encoding to be written; nil if the storage is up to date
	stored  bool     // the storage has it, possibly in an older form
	at      int      // its place in writeBehind.bundles
}

func (b *bundle) position() *int { return &b.at }

// remember stores the result of an operation that has none yet.
func (t *txn) remember(s *session, seq uint64, res *fsmpb.Result) {
	if s.bundle == nil {
		s.bundle = &bundle{session: s, first: seq}
	} else if s.bundle.size >= bundleBytes {
		s.bundle = &bundle{session: s, first: seq, seqs: make([]uint64, 0, len(s.bundle.seqs))}
	}
	b := s.bundle
	b.size += sizeOfResult(res)
	if res == t.unread {
		s.keep(remembered{seq: seq, token: res.Token, revision: res.Revision, in: b})
	} else {
		s.keep(remembered{seq: seq, result: res, in: b})
	}
	t.repack(b)
}

// keep adds a result that the session does not have yet.
func (s *session) keep(r remembered) {
	r.in.seqs = append(r.in.seqs, r.seq)
	r.in.live++
	i, _ := s.find(r.seq)
	s.results = slices.Insert(slideIn(s.results, &s.resultsRoom), i, r)
}

// slideIn returns s with room for one more element. Elements are appended at the end and soon
// removed from the front, so s slides through its backing array, which room holds. At the end of
// the array s is moved back to the start, or to a new array if it fills half or more.
func slideIn(s []remembered, room *[]remembered) []remembered {
	if len(s) < cap(s) {
		return s
	}
	if len(*room) <= 2*len(s) {
		*room = make([]remembered, 2*len(s)+1)
	}
	n := copy(*room, s)
	clear((*room)[n:])
	return (*room)[:n]
}

// update changes the result of an operation that waited, if it is still remembered.
func (t *txn) update(s *session, seq uint64, res *fsmpb.Result) {
	if i, ok := s.find(seq); ok {
		s.results[i].result = res
		t.repack(s.results[i].in)
	}
}

// unbundle must be called for each result that a session forgets.
func (t *txn) unbundle(r remembered) {
	b := r.in
	if b.live--; b.live > 0 {
		return
	}
	if b.session.bundle == b { // what was deleted is not written again
		b.session.bundle = nil
	}
	t.behind.bundles.remove(b)
	if b.stored {
		t.unset(t.sp.pair(t.key[:0], kindResult, uint64(b.session.id), b.first))
	}
}

// repack schedules a bundle for packing at the end of the current entry.
func (t *txn) repack(b *bundle) {
	if !b.dirty {
		b.dirty = true
		t.bundles = append(t.bundles, b)
	}
}

// pack encodes the bundles that an entry changed. It runs after every entry, because the stored
// bytes must not depend on how entries are grouped into Apply calls.
func (t *txn) pack() {
	for _, b := range t.bundles {
		b.dirty, b.session.bundle = false, nil
		if b.live == 0 {
			continue
		}
		t.results = t.results[:0]
		for _, seq := range b.seqs {
			if i, ok := b.session.find(seq); ok {
				t.results = append(t.results, b.session.results[i])
			}
		}
		t.val = appendBundle(t.val[:0], b.first, t.results)
		b.packed = append(b.packed[:0], t.val...)
		t.behind.valueBytes += len(b.packed)
		t.behind.bundles.add(b)
	}
	t.bundles = t.bundles[:0]
}

// sizeOfResult returns the approximate stored size of a result in bytes.
func sizeOfResult(res *fsmpb.Result) int {
	n := 16 + len(res.Reason) + len(res.GetRecord().GetKey()) + len(res.GetRecord().GetValue()) + len(res.GetJob().GetResult())
	for _, a := range res.Answers {
		n += 16 + len(a.GetRecord().GetKey()) + len(a.GetRecord().GetValue())
	}
	return n
}

// appendBundle appends results that are stored under the operation first. If the only result is
// that of first itself, it is encoded as a plain result.
func appendBundle(b []byte, first uint64, rs []remembered) []byte {
	if len(rs) == 1 && rs[0].seq == first {
		return appendResult(b, rs[0].answer())
	}
	b = append(b, bundled)
	plain := fsmpb.Result{Status: fsmpb.Result_OK}
	for _, r := range rs {
		res := r.result
		if res == nil {
			res, plain.Token, plain.Revision = &plain, r.token, r.revision
		}
		b = appendResult(binary.AppendVarint(b, int64(r.seq-first)), res)
	}
	return b
}

func decodeBundle(first uint64, b []byte) (rs []remembered, err error) {
	if len(b) == 0 || b[0] != bundled {
		res, err := decodeResult(b)
		return []remembered{{seq: first, result: res}}, err
	}
	for r := (&reader{b: b[1:]}); len(r.b) > 0; {
		seq := first + uint64(r.int())
		res, err := r.result()
		if err != nil {
			return nil, err
		}
		rs = append(rs, remembered{seq: seq, result: res})
	}
	if len(rs) == 0 || len(rs) == 1 && rs[0].seq == first {
		return nil, fmt.Errorf("%w: %d results as several", ErrCorrupt, len(rs))
	}
	return rs, nil
}
