package backup

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// The kinds of items. An item is its kind followed by its fields. Numbers are uvarints, durations
// and times are in nanoseconds, and a byte string is preceded by its length.
const (
	itemJob       = 'j' // name, attempt, done, token, keep, completion time, passed, result
	itemSession   = 's' // ID, node
	itemGrant     = 'g' // kind, name, token, session
	itemEphemeral = 'e' // key, session
	itemRecord    = 'r' // key, create, mod, version, TTL, age, value
)

// An encoder is a visitor that appends items to b.
type encoder struct{ b []byte }

func (e *encoder) numbers(ns ...uint64) {
	for _, n := range ns {
		e.b = binary.AppendUvarint(e.b, n)
	}
}

func appendText[T string | []byte](e *encoder, s T) {
	e.b = append(binary.AppendUvarint(e.b, uint64(len(s))), s...)
}

// Job appends a job.
func (e *encoder) Job(j fsm.ExportedJob) error {
	at := int64(0)
	if j.Done != 0 {
		at = j.At.UnixNano()
	}
	e.b = append(e.b, itemJob)
	appendText(e, j.Name)
	e.numbers(j.Attempt, uint64(j.Done), uint64(j.Token), uint64(j.Keep), uint64(at), uint64(j.Passed))
	appendText(e, j.Result)
	return nil
}

// Session appends a session.
func (e *encoder) Session(id fsm.Token, node string) error {
	e.b = append(e.b, itemSession)
	e.numbers(uint64(id))
	appendText(e, node)
	return nil
}

// Grant appends a grant.
func (e *encoder) Grant(g fsm.ExportedGrant) error {
	e.b = append(e.b, itemGrant)
	e.numbers(uint64(g.Kind))
	appendText(e, g.Name)
	e.numbers(uint64(g.Token), uint64(g.Session))
	return nil
}

// Record appends a record, or only its key if it is ephemeral.
func (e *encoder) Record(r fsm.Record) error {
	if r.Session != 0 {
		e.b = append(e.b, itemEphemeral)
		appendText(e, r.Key)
		e.numbers(uint64(r.Session))
		return nil
	}
	e.b = append(e.b, itemRecord)
	appendText(e, r.Key)
	e.numbers(uint64(r.Create), uint64(r.Mod), uint64(r.Version), uint64(r.TTL), uint64(r.Age))
	appendText(e, r.Value)
	return nil
}

// A decoder reads the items of one copy, and checks every field against the limits of the state
// machine and the copy's own counters.
type decoder struct {
	of  *Copy
	b   []byte
	bad bool
}

// decodeItems passes the items in b to v. Their slices point into b.
func decodeItems(b []byte, of *Copy, v fsm.Visitor) error {
	for d := (&decoder{of: of, b: b}); len(d.b) > 0; {
		kind := d.b[0]
		d.b = d.b[1:]
		if err := d.item(kind, v); err != nil {
			return err
		}
		if d.bad {
			return fmt.Errorf("%w: shard %d has a malformed item of kind %q", ErrBad, of.Shard, kind)
		}
	}
	return nil
}

// item reads one item and passes it to v, unless it sets d.bad.
func (d *decoder) item(kind byte, v fsm.Visitor) error {
	switch kind {
	case itemJob:
		j := d.job()
		if !d.bad {
			return v.Job(j)
		}
	case itemSession:
		id, node := d.token(1), d.text(1, fsm.MaxNode)
		if !d.bad {
			return v.Session(id, string(node))
		}
	case itemGrant:
		g := fsm.ExportedGrant{Kind: fsmpb.Lock_Kind(d.number(0, uint64(fsmpb.Lock_JOB)))}
		g.Name, g.Token, g.Session = string(d.text(1, fsm.MaxName)), d.token(1), d.token(1)
		if !d.bad {
			return v.Grant(g)
		}
	case itemEphemeral:
		r := fsm.Record{Key: d.text(1, fsm.MaxKey), Session: d.token(1)}
		if !d.bad {
			return v.Record(r)
		}
	case itemRecord:
		r := d.record()
		if !d.bad {
			return v.Record(r)
		}
	default:
		d.bad = true
	}
	return nil
}

func (d *decoder) job() (j fsm.ExportedJob) {
	j.Name, j.Attempt = string(d.text(1, fsm.MaxName)), d.number(1, math.MaxInt64)
	j.Done, j.Token, j.Keep = d.token(0), d.token(0), d.duration(math.MaxInt64)
	at := d.number(0, math.MaxInt64)
	j.Passed, j.Result = d.duration(d.of.Passed), d.text(0, fsm.MaxJobResult)
	if j.Done == 0 {
		d.bad = d.bad || j.Token != 0 || j.Keep != 0 || at != 0 || j.Passed != 0 || len(j.Result) > 0
		return j
	}
	d.bad = d.bad || j.Token == 0 || j.Token >= j.Done
	j.At = time.Unix(0, int64(at))
	return j
}

func (d *decoder) record() (r fsm.Record) {
	r.Key = d.text(1, fsm.MaxKey)
	r.Create = fsm.Revision(d.number(1, uint64(d.of.Revision)))
	r.Mod = fsm.Revision(d.number(uint64(r.Create), uint64(d.of.Revision)))
	r.Version = int64(d.number(1, math.MaxInt64-1))
	r.TTL = d.duration(fsm.MaxRecordTTL)
	r.Age = d.duration(r.TTL)
	r.Value = d.text(0, fsm.MaxValue)
	return r
}

func (d *decoder) number(low, high uint64) uint64 {
	n, size := binary.Uvarint(d.b)
	if size <= 0 || n < low || n > high {
		d.bad = true
		return 0
	}
	d.b = d.b[size:]
	return n
}

func (d *decoder) token(low uint64) fsm.Token { return fsm.Token(d.number(low, uint64(d.of.Token))) }

func (d *decoder) duration(high time.Duration) time.Duration {
	return time.Duration(d.number(0, uint64(high)))
}

func (d *decoder) text(low, high uint64) []byte {
	n := d.number(low, high)
	if n > uint64(len(d.b)) {
		d.bad = true
		return nil
	}
	b := d.b[:n]
	d.b = d.b[n:]
	return b
}
