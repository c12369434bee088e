package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

func appendClaimant(b []byte, c *claimant) []byte {
	b = append(b, layoutShort, byte(c.locks[0].key.kind), byte(c.mode))
	b = appendFlag(appendFlag(b, c.started), c.revoke)
	b = binary.AppendUvarint(b, uint64(c.ticket))
	b = binary.AppendUvarint(b, uint64(c.token))
	b = binary.AppendUvarint(b, uint64(c.maxHold))
	b = binary.AppendUvarint(b, uint64(c.grace))
	b = appendBytes(b, c.value)
	b = binary.AppendUvarint(b, uint64(len(c.locks)))
	for _, l := range c.locks {
		b = appendBytes(b, l.key.name)
	}
	return b
}

// decodeClaimant also returns the locks' keys, which the caller has to look up.
func decodeClaimant(b []byte) (*claimant, []lockKey, error) {
	r := newReader(b)
	kind, mode := fsmpb.Lock_Kind(r.byte()), fsmpb.Lock_Mode(r.byte())
	c := &claimant{mode: mode, started: r.flag(), revoke: r.flag(), ticket: Token(r.uint()), token: Token(r.uint())}
	c.maxHold, c.grace, c.value = r.duration(MaxHold), r.duration(MaxGrace), r.bytes(MaxLockValue)
	n := r.uint()
	badCount := n == 0 || n > 1+command.MaxNames
	badTicket := c.ticket == 0 || c.token != 0 && c.token < c.ticket
	badWaiter := c.token == 0 && (c.started || c.revoke)
	badMode := kind > fsmpb.Lock_JOB || mode > fsmpb.Lock_PERMIT || !command.ValidLockMode(kind, mode, int(n))
	impossible := badCount || badTicket || badWaiter || badMode
	if r.corrupt || impossible {
		return nil, nil, fmt.Errorf("%w: lock's claimant", ErrCorrupt)
	}
	keys := make([]lockKey, 0, n)
	seen := make(map[string]bool, n)
	for range n {
		name := string(r.bytes(MaxName))
		r.corrupt = r.corrupt || name == "" || seen[name]
		seen[name] = true
		keys = append(keys, lockKey{kind, name})
	}
	return c, keys, r.finish("lock's claimant")
}

func appendPermits(b []byte, permits uint32) []byte {
	return binary.AppendUvarint(append(b, layoutShort), uint64(permits))
}

func decodePermits(b []byte) (uint32, error) {
	r := newReader(b)
	n := r.uint()
	r.corrupt = r.corrupt || n == 0 || n > MaxPermits
	return uint32(n), r.finish("semaphore's total")
}

func appendLockDelay(b []byte, grace time.Duration) []byte {
	return binary.AppendUvarint(append(b, layoutShort), uint64(grace))
}

func decodeLockDelay(b []byte) (time.Duration, error) {
	r := newReader(b)
	d := r.duration(MaxGrace)
	r.corrupt = r.corrupt || d == 0
	return d, r.finish("lock-delay")
}

func appendJob(b []byte, j *job, result []byte) []byte {
	b = binary.AppendUvarint(append(b, layoutShort), j.attempt)
	b = binary.AppendUvarint(b, uint64(j.done))
	b = binary.AppendUvarint(b, uint64(j.token))
	b = binary.AppendUvarint(b, uint64(j.keep))
	b = binary.AppendUvarint(b, uint64(j.at))
	b = appendBytes(b, result)
	if j.passedAtDone > 0 {
		b = binary.AppendUvarint(b, uint64(j.passedAtDone))
	}
	return b
}

func decodeJob(name, b []byte) (*job, []byte, error) {
	r := newReader(b)
	j := &job{name: string(name), attempt: r.uint(), done: Token(r.uint()), token: Token(r.uint())}
	keep, at, result := r.uint(), r.uint(), r.bytes(MaxJobResult)
	j.keep, j.at = time.Duration(keep), int64(at)
	if len(r.b) > 0 {
		j.passedAtDone = r.duration(math.MaxInt64)
		r.corrupt = r.corrupt || j.passedAtDone == 0
	}
	switch {
	case len(name) == 0, len(name) > MaxName, j.attempt == 0, keep > math.MaxInt64, at > math.MaxInt64:
		r.corrupt = true
	case j.done == 0:
		r.corrupt = r.corrupt || j.token != 0 || keep != 0 || at != 0 || result != nil || j.passedAtDone != 0
	default:
		r.corrupt = r.corrupt || j.token == 0 || j.token >= j.done
	}
	return j, result, r.finish("job")
}

func appendPassed(b []byte, d time.Duration) []byte {
	return binary.AppendUvarint(append(b, layoutShort), uint64(d))
}

func decodePassed(b []byte) (time.Duration, error) {
	r := newReader(b)
	d := r.duration(math.MaxInt64)
	r.corrupt = r.corrupt || d == 0
	return d, r.finish("passed time")
}

// appendJobMessage appends the job of a result.
func appendJobMessage(b []byte, m *fsmpb.Job) []byte {
	j := &job{attempt: m.Attempt, done: Token(m.Done), token: Token(m.Token), keep: time.Duration(m.Keep), at: m.At}
	return appendBytes(appendBytes(b, m.Name), appendJob(nil, j, m.Result))
}

func decodeJobMessage(name, b []byte) (*fsmpb.Job, error) {
	j, result, err := decodeJob(name, b)
	if err != nil {
		return nil, err
	}
	return j.message(result), nil
}
