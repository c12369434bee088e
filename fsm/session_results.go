package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// resultBatchBytes is the approximate size at which a resultBatch is full.
const resultBatchBytes = 1 << 10

// A resultBatch holds results that one session got from one entry. They are stored as one record,
// which is deleted with the last of them. Most results are needed only briefly, and a record for
// each would be a large share of all writes.
type resultBatch struct {
	session  *session
	first    uint64   // the operation that it is stored under
	seqs     []uint64 // its operations in entry order; may include acknowledged ones
	live     int      // results that are still cached
	size     int      // approximate stored size in bytes
	dirty    bool     // to be encoded at the end of the current entry
	encoded  []byte   // encoding to be written; nil if the storage is up to date
	stored   bool     // the storage has it, possibly in an older form
	dirtyPos int      // position in writeBehind.results
}

func (b *resultBatch) position() *int { return &b.dirtyPos }

// cacheResult stores the result of an operation that has none yet.
func (ab *applyBatch) cacheResult(s *session, seq uint64, res *fsmpb.Result) {
	if s.openBatch == nil {
		s.openBatch = &resultBatch{session: s, first: seq}
	} else if s.openBatch.size >= resultBatchBytes {
		s.openBatch = &resultBatch{session: s, first: seq, seqs: make([]uint64, 0, len(s.openBatch.seqs))}
	}
	b := s.openBatch
	b.size += sizeOfResult(res)
	if res == ab.scratchResult {
		s.insertResult(cachedResult{seq: seq, token: res.Token, revision: res.Revision, batch: b})
	} else {
		s.insertResult(cachedResult{seq: seq, result: res, batch: b})
	}
	ab.markResults(b)
}

// insertResult adds a result that the session does not have yet.
func (s *session) insertResult(r cachedResult) {
	r.batch.seqs = append(r.batch.seqs, r.seq)
	r.batch.live++
	i, _ := s.findResult(r.seq)
	s.results = slices.Insert(growWindow(s.results, &s.resultsBuf), i, r)
}

// growWindow returns s with room for one more element. Elements are appended at the end and soon
// removed from the front, so s slides through its backing array, which buf holds. At the end of the
// array s is moved back to the start, or to a new array if it fills half or more.
func growWindow(s []cachedResult, buf *[]cachedResult) []cachedResult {
	if len(s) < cap(s) {
		return s
	}
	if len(*buf) <= 2*len(s) {
		*buf = make([]cachedResult, 2*len(s)+1)
	}
	n := copy(*buf, s)
	clear((*buf)[n:])
	return (*buf)[:n]
}

// updateResult changes the result of an operation that waited, if it is still cached.
func (ab *applyBatch) updateResult(s *session, seq uint64, res *fsmpb.Result) {
	if i, ok := s.findResult(seq); ok {
		s.results[i].result = res
		ab.markResults(s.results[i].batch)
	}
}

// releaseResult must be called for each result that leaves a session's cache. It deletes the
// result's batch together with the last result.
func (ab *applyBatch) releaseResult(r cachedResult) {
	b := r.batch
	b.live--
	if b.live > 0 {
		return
	}
	if b.session.openBatch == b { // what was deleted is not written again
		b.session.openBatch = nil
	}
	ab.behind.results.remove(b)
	if b.stored {
		ab.delete(ab.gen.pairKey(ab.key[:0], kindResult, uint64(b.session.id), b.first))
	}
}

// markResults schedules b for encoding at the end of the current entry.
func (ab *applyBatch) markResults(b *resultBatch) {
	if !b.dirty {
		b.dirty = true
		ab.changedResults = append(ab.changedResults, b)
	}
}

// encodeResults encodes the result batches that an entry changed. It runs after every entry,
// because the stored bytes must not depend on how entries are grouped into Apply calls.
func (ab *applyBatch) encodeResults() {
	for _, b := range ab.changedResults {
		b.dirty, b.session.openBatch = false, nil
		if b.live == 0 {
			continue
		}
		ab.results = ab.results[:0]
		for _, seq := range b.seqs {
			if i, ok := b.session.findResult(seq); ok {
				ab.results = append(ab.results, b.session.results[i])
			}
		}
		ab.val = appendResultBatch(ab.val[:0], b.first, ab.results)
		b.encoded = append(b.encoded[:0], ab.val...)
		ab.behind.valueBytes += len(b.encoded)
		ab.behind.results.add(b)
	}
	ab.changedResults = ab.changedResults[:0]
}

// sizeOfResult returns the approximate stored size of a result in bytes.
func sizeOfResult(res *fsmpb.Result) int {
	n := 16 + len(res.Reason) + len(res.GetRecord().GetKey()) + len(res.GetRecord().GetValue()) + len(res.GetJob().GetResult())
	for _, a := range res.Answers {
		n += 16 + len(a.GetRecord().GetKey()) + len(a.GetRecord().GetValue())
	}
	return n
}

// appendResultBatch appends results that are stored under the operation first. If the only result
// is that of first itself, it is encoded as a plain result.
func appendResultBatch(b []byte, first uint64, rs []cachedResult) []byte {
	if len(rs) == 1 && rs[0].seq == first {
		return appendResult(b, rs[0].message())
	}
	b = append(b, layoutBatch)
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

func decodeResultBatch(first uint64, b []byte) (rs []cachedResult, err error) {
	if len(b) == 0 || b[0] != layoutBatch {
		res, err := decodeResult(b)
		return []cachedResult{{seq: first, result: res}}, err
	}
	for r := (&reader{b: b[1:]}); len(r.b) > 0; {
		seq := first + uint64(r.int())
		res, err := r.result()
		if err != nil {
			return nil, err
		}
		rs = append(rs, cachedResult{seq: seq, result: res})
	}
	if len(rs) == 0 || len(rs) == 1 && rs[0].seq == first {
		return nil, fmt.Errorf("%w: batch of %d results", ErrCorrupt, len(rs))
	}
	return rs, nil
}
