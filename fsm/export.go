package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A Summary holds the numbers that describe a snapshot as a whole.
type Summary struct {
	Version  uint32        // cluster format version
	Applied  uint64        // index of the last entry
	Term     uint64        // Raft term of the last claim
	Token    Token         // the last token minted
	Revision Revision      // the last revision
	Passed   time.Duration // see Machine.Passed
}

// An ExportedJob is a job's record with what is needed to continue its retention period.
type ExportedJob struct {
	Job
	Passed time.Duration // Machine.Passed at the job's completion
}

// An ExportedGrant is one held name.
type ExportedGrant struct {
	Kind    fsmpb.Lock_Kind
	Name    string
	Token   Token
	Session Token
}

// A Visitor receives the content of a shard, independently of how it is stored. Jobs arrive in
// name order and records in key order. Slices are valid only during a call. An error ends the walk.
type Visitor interface {
	Job(ExportedJob) error
	Session(id Token, node string) error
	Grant(ExportedGrant) error
	Record(Record) error
}

const (
	exportOverhead = 64   // bytes that each item counts for in a page, beyond its content
	exportRecords  = 4096 // records in a page, however small they are
)

var errPageFull = errors.New("page is full")

// Summary describes the snapshot. It can return ErrCorrupt or a storage error.
func (s *Snapshot) Summary() (Summary, error) {
	c, err := readCounters(s.view, s.sp)
	if err != nil {
		return Summary{}, err
	}
	sum := Summary{Version: c.version, Applied: s.applied, Token: c.tokens, Revision: c.revision}
	v, found, err := get(s.view, s.sp.start(nil, kindClaim))
	if found && err == nil {
		var claim Claim
		claim, err = decodeClaim(v)
		sum.Term = claim.Term
	}
	if err != nil {
		return Summary{}, err
	}
	if v, found, err = get(s.view, s.sp.start(nil, kindPassed)); found && err == nil {
		sum.Passed, err = decodePassed(v)
	}
	return sum, err
}

// Export passes one page of the snapshot's jobs, sessions, grants and records to v. It omits the
// history, waiters and remembered results. A page has about size bytes, and may be empty.
//
// Begin with a nil position and pass each result back, until the result is nil. Nothing but the
// snapshot is retained between calls. Export can return ErrCorrupt, or an error from v or the
// storage.
func (s *Snapshot) Export(position []byte, size int, v Visitor) (next []byte, err error) {
	if len(position) == 0 {
		position = []byte{kindJob}
	}
	if position[0] == kindRecord {
		next, err = s.exportRecords(position[1:], size, v)
	} else {
		next, err = s.exportHolds(position, size, v)
	}
	if err != nil {
		return nil, fmt.Errorf("export snapshot: %w", err)
	}
	return next, nil
}

// exportHolds exports a page of everything that precedes the records.
func (s *Snapshot) exportHolds(position []byte, size int, v Visitor) (next []byte, err error) {
	next = []byte{kindRecord}
	low := append(s.sp.start(nil, position[0]), position[1:]...)
	err = eachBetween(s.view, low, s.sp.start(nil, kindClaimant+1), func(suffix, value []byte) error {
		if size <= 0 {
			next = bytes.Clone(suffix)
			return errPageFull
		}
		items, err := exportHold(suffix, value, v)
		size -= len(suffix) + len(value) + items*exportOverhead
		return err
	})
	if errors.Is(err, errPageFull) {
		err = nil
	}
	return next, err
}

// exportHold passes the items of one stored value to v, and returns their number.
func exportHold(suffix, value []byte, v Visitor) (items int, err error) {
	switch suffix[0] {
	case kindJob:
		j, result, err := decodeJob(suffix[1:], value)
		if err != nil {
			return 0, err
		}
		return 1, v.Job(ExportedJob{Job: j.view(result), Passed: j.born})
	case kindSession:
		id, _, err := parseNumbers(suffix[1:], 1)
		if err != nil {
			return 0, err
		}
		s, err := decodeSession(Token(id), value)
		if err != nil {
			return 0, err
		}
		return 1, v.Session(s.id, s.node)
	case kindClaimant:
		id, _, err := parseNumbers(suffix[1:], 2)
		if err != nil {
			return 0, err
		}
		c, keys, err := decodeClaimant(value)
		if err != nil || c.token == 0 {
			return 0, err
		}
		for _, k := range keys {
			if err := v.Grant(ExportedGrant{Kind: k.kind, Name: k.name, Token: c.token, Session: Token(id)}); err != nil {
				return 0, err
			}
		}
		return len(keys), nil
	}
	return 0, nil
}

func (s *Snapshot) exportRecords(from []byte, size int, v Visitor) (next []byte, err error) {
	var page RecordPage
	err = withView(s.view, s.sp, nil, new(lookbacks), func(x view) (err error) {
		page, err = x.list(ListQuery{From: from, At: x.now.revision, Bytes: size, Limit: exportRecords})
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, rec := range page.Records {
		if err := v.Record(rec); err != nil {
			return nil, err
		}
	}
	if !page.More {
		return nil, nil
	}
	return append(append([]byte{kindRecord}, page.Records[len(page.Records)-1].Key...), 0), nil
}
