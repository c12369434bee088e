package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// appendResult appends a result. It uses the long layout for fields that only operations on several
// records or on numbers return.
func appendResult(b []byte, res *fsmpb.Result) []byte {
	long := needsLongLayout(res)
	if long {
		b = append(b, layoutLong)
	} else {
		b = append(b, layoutShort)
	}
	b = append(b, byte(res.Status))
	b = binary.AppendUvarint(b, res.Token)
	b = binary.AppendUvarint(b, res.Revision)
	b = appendFlag(b, res.Trimmed)
	b = appendBytes(b, res.Reason)
	b = binary.AppendUvarint(b, uint64(res.Permits))
	b = binary.AppendUvarint(b, res.Attempt)
	b = binary.AppendUvarint(b, uint64(len(res.Exists)))
	for _, e := range res.Exists {
		b = appendFlag(b, e)
	}
	b = appendOptionalRecord(b, res.Record)
	b = appendFlag(b, res.Job != nil)
	if res.Job != nil {
		b = appendJobMessage(b, res.Job)
	}
	if long {
		b = appendAnswers(b, res)
	}
	return b
}

func decodeResult(b []byte) (*fsmpb.Result, error) {
	r := &reader{b: b}
	res, err := r.result()
	if err != nil {
		return nil, err
	}
	return res, r.finish("result")
}

// result reads what appendResult wrote.
func (r *reader) result() (*fsmpb.Result, error) {
	long := r.longLayout()
	res := &fsmpb.Result{Status: fsmpb.Result_Status(r.byte()), Token: r.uint(), Revision: r.uint()}
	res.Trimmed, res.Reason = r.flag(), string(r.bytes(len(r.b)))
	permits := r.uint()
	r.corrupt = r.corrupt || permits > MaxPermits
	res.Permits, res.Attempt = uint32(permits), r.uint()
	n := r.uint()
	if r.corrupt || n > uint64(len(r.b)) {
		return nil, fmt.Errorf("%w: result", ErrCorrupt)
	}
	for range n {
		res.Exists = append(res.Exists, r.flag())
	}
	var err error
	res.Record, err = r.record()
	if err != nil {
		return nil, err
	}
	if r.flag() {
		res.Job, err = decodeJobMessage(r.bytes(MaxName), r.bytes(len(r.b)))
		if err != nil {
			return nil, err
		}
	}
	if long {
		if err := r.answers(res); err != nil {
			return nil, err
		}
		r.corrupt = r.corrupt || !needsLongLayout(res)
	}
	if r.corrupt {
		return nil, fmt.Errorf("%w: result", ErrCorrupt)
	}
	return res, nil
}

// needsLongLayout reports whether a result has to be stored in the long layout.
func needsLongLayout(res *fsmpb.Result) bool {
	return res.Number != 0 || res.More || res.Deleted != 0 || res.Succeeded || len(res.Answers) > 0
}

func appendAnswers(b []byte, res *fsmpb.Result) []byte {
	b = appendFlag(appendFlag(b, res.More), res.Succeeded)
	b = binary.AppendVarint(b, res.Number)
	b = binary.AppendUvarint(b, res.Deleted)
	b = binary.AppendUvarint(b, uint64(len(res.Answers)))
	for _, a := range res.Answers {
		b = appendFlag(appendFlag(b, a.Found), a.Deleted)
		b = binary.AppendVarint(b, a.Number)
		b = appendOptionalRecord(b, a.Record)
	}
	return b
}

func (r *reader) answers(res *fsmpb.Result) error {
	res.More, res.Succeeded = r.flag(), r.flag()
	res.Number, res.Deleted = r.int(), r.uint()
	n := r.uint()
	if r.corrupt || n > MaxTxnOps {
		return fmt.Errorf("%w: result of %d answers", ErrCorrupt, n)
	}
	for range n {
		a := &fsmpb.TxnAnswer{Found: r.flag(), Deleted: r.flag(), Number: r.int()}
		var err error
		a.Record, err = r.record()
		if err != nil {
			return err
		}
		res.Answers = append(res.Answers, a)
	}
	return nil
}

// appendOptionalRecord appends a record that a result may have.
func appendOptionalRecord(b []byte, rec *fsmpb.Record) []byte {
	b = appendFlag(b, rec != nil)
	if rec == nil {
		return b
	}
	return appendBytes(appendBytes(b, rec.Key), appendRecord(nil, fromMessage(rec)))
}

func (r *reader) record() (*fsmpb.Record, error) {
	if !r.flag() {
		return nil, nil
	}
	rec, err := peekRecord(r.peekBytes(MaxKey), r.peekBytes(len(r.b)))
	if err != nil {
		return nil, err
	}
	rec = rec.clone()
	return toMessage(&rec), nil
}

// trimForCache returns the form of a result that is cached. It omits a large value of a conflicting
// record and a large job result, because copies of other nodes' values would fill the memory. It
// also omits all values that a transaction read if their total is large.
func trimForCache(res *fsmpb.Result) *fsmpb.Result {
	if j := res.Job; j != nil && len(j.Result) > maxCachedValue {
		short := &fsmpb.Job{Name: j.Name, Attempt: j.Attempt, Done: j.Done, Token: j.Token, Keep: j.Keep, At: j.At}
		return &fsmpb.Result{Status: res.Status, Job: short, Trimmed: true}
	}
	if res.Record != nil && len(res.Record.Value) > maxCachedValue {
		return &fsmpb.Result{Status: res.Status, Record: withoutValue(res.Record), Trimmed: true}
	}
	return trimAnswers(res, maxCachedAnswers)
}

// trimAnswers omits the values that a transaction read if they exceed limit bytes in total.
func trimAnswers(res *fsmpb.Result, limit int) *fsmpb.Result {
	size := 0
	for _, a := range res.Answers {
		size += len(a.GetRecord().GetValue())
	}
	if size <= limit {
		return res
	}
	short := &fsmpb.Result{Status: res.Status, Revision: res.Revision, Succeeded: res.Succeeded, Trimmed: true}
	for _, a := range res.Answers {
		if a.Record != nil {
			a = &fsmpb.TxnAnswer{Found: a.Found, Record: withoutValue(a.Record)}
		}
		short.Answers = append(short.Answers, a)
	}
	return short
}

func withoutValue(rec *fsmpb.Record) *fsmpb.Record {
	short := fromMessage(rec)
	short.Value = nil
	return toMessage(short)
}
