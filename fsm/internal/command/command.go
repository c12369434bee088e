package command

import (
	"cmp"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Parse decodes an entry, or returns nil if it is malformed. If the generated decoder rejects it,
// the protobuf library's decoder decides: a known field with a different wire type counts as
// unknown, not as malformed.
func Parse(data []byte) *fsmpb.Entry {
	e := new(fsmpb.Entry)
	if e.UnmarshalVT(data) != nil && proto.Unmarshal(data, e) != nil {
		return nil
	}
	return e
}

// ValidText reports whether the strings of an operation are UTF-8, as protobuf requires. The
// generated codec does not check this, and a binary without that codec would reject an entry that
// other replicas apply.
func ValidText(op *fsmpb.Op) bool {
	return utf8.ValidString(op.GetOpenSession().GetNode()) && utf8.ValidString(op.GetEndFormer().GetNode()) && utf8.ValidString(op.GetTransfer().GetNode())
}

// MinVersion returns the version that introduced the operation's kind, or zero if the kind is
// unknown.
func MinVersion(op *fsmpb.Op) uint32 {
	switch {
	case opBody(op) == nil:
		return 0
	case op.GetMarkTime() != nil:
		return 6
	case op.GetSweep() != nil:
		return 2
	case op.GetOpenSession().GetPromised(), op.GetRenew().GetPromised(), op.GetCheckpoint().GetRecall():
		return 5
	case len(op.GetRenew().GetTtls())+len(op.GetRenew().GetHeard()) > 0:
		return 4
	}
	return 1
}

// opBody returns the message of the operation's kind, or nil if the kind is unknown.
func opBody(op *fsmpb.Op) proto.Message {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_OpenSession:
		return k.OpenSession
	case *fsmpb.Op_EndSessions:
		return k.EndSessions
	case *fsmpb.Op_EndFormer:
		return k.EndFormer
	case *fsmpb.Op_Renew:
		return k.Renew
	case *fsmpb.Op_Checkpoint:
		return k.Checkpoint
	case *fsmpb.Op_Release:
		return k.Release
	case *fsmpb.Op_Raise:
		return k.Raise
	case *fsmpb.Op_Lock:
		return k.Lock
	case *fsmpb.Op_Unlock:
		return k.Unlock
	case *fsmpb.Op_CancelLock:
		return k.CancelLock
	case *fsmpb.Op_Put:
		return k.Put
	case *fsmpb.Op_Delete:
		return k.Delete
	case *fsmpb.Op_CompareAndSwap:
		return k.CompareAndSwap
	case *fsmpb.Op_Touch:
		return k.Touch
	}
	if m := recordOpBody(op); m != nil {
		return m
	}
	return lockOpBody(op)
}

// HasUnknown reports whether m itself has a field that this version does not know.
func HasUnknown(m proto.Message) bool {
	if x, ok := m.(interface{ HasUnknown() bool }); ok {
		return x.HasUnknown()
	}
	return len(m.ProtoReflect().GetUnknown()) > 0
}

func anyUnknown[M proto.Message](ms []M) bool {
	return slices.ContainsFunc(ms, func(m M) bool { return HasUnknown(m) })
}

// HasUnknownInside reports whether a message nested in an operation contains anything unknown.
func HasUnknownInside(op *fsmpb.Op) bool {
	for _, g := range op.Guards {
		if HasUnknown(g) || g.Kind > fsmpb.Guard_JOB {
			return true
		}
	}
	if anyUnknown(op.GetCheckpoint().GetSessions()) || anyUnknown(op.GetRelease().GetSessions()) {
		return true
	}
	m := opBody(op)
	k, ok := m.(opWithKind)
	unknownKind := ok && k.GetKind() > fsmpb.Lock_JOB
	unknownMode := op.GetLock().GetMode() > fsmpb.Lock_PERMIT
	return HasUnknown(m) || recordOpHasUnknown(op) || unknownKind || unknownMode
}

// Validate returns the reason why an operation is malformed, or "" if it is well formed.
func Validate(op *fsmpb.Op) string {
	for _, g := range op.Guards {
		if g.Kind <= fsmpb.Guard_KIND_UNSPECIFIED {
			return "guard without a kind"
		}
	}
	switch k := op.Kind.(type) {
	case nil:
		return "no kind"
	case *fsmpb.Op_OpenSession:
		o := k.OpenSession
		return cmp.Or(validateSize("node", len(o.Node), 1, MaxNode), validateSize("nonce", len(o.Nonce), NonceSize, NonceSize),
			validatePositive("ttl", o.Ttl, MaxTTL))
	case *fsmpb.Op_EndSessions:
		return validateSessionCount(max(len(k.EndSessions.Ids), len(k.EndSessions.Unheard)))
	case *fsmpb.Op_Renew:
		return validateRenew(k.Renew)
	case *fsmpb.Op_EndFormer:
		return cmp.Or(validateSize("node", len(k.EndFormer.Node), 1, MaxNode), validateSessionCount(len(k.EndFormer.Unheard)))
	case *fsmpb.Op_Checkpoint:
		return validateSilences(k.Checkpoint.Sessions)
	case *fsmpb.Op_Release:
		return validateSilences(k.Release.Sessions)
	case *fsmpb.Op_Lock:
		return cmp.Or(requireSession(op), validateLock(k.Lock))
	case *fsmpb.Op_CancelLock:
		if k.CancelLock.Seq == 0 || k.CancelLock.Seq == op.Seq {
			return "cancels nothing or itself"
		}
		return requireSession(op)
	}
	return cmp.Or(validateRecordOp(op), validateLockOp(op))
}

func validateRenew(r *fsmpb.Renew) string {
	incomplete := (r.Promised || len(r.Ttls) > 0) && len(r.Ttls) != len(r.Ids)
	if len(r.Ttls) != len(r.Heard) || incomplete {
		return "not one ttl and token for each session"
	}
	for _, ttl := range r.Ttls {
		if reason := validatePositive("ttl", ttl, MaxTTL); reason != "" {
			return reason
		}
	}
	return validateSessionCount(len(r.Ids))
}

func validateSilences(ss []*fsmpb.Checkpoint_Silence) string {
	for _, s := range ss {
		if s.Silence < 0 {
			return "negative silence"
		}
	}
	return validateSessionCount(len(ss))
}

func validateSessionCount(ids int) string {
	if ids > MaxIDs {
		return fmt.Sprintf("%d sessions, not up to %d", ids, MaxIDs)
	}
	return ""
}

func requireSession(op *fsmpb.Op) string {
	if op.Session == 0 {
		return "needs a session"
	}
	return ""
}

func validateSize(what string, n, low, high int) string {
	if n < low || n > high {
		return fmt.Sprintf("%s of %d bytes, not %d to %d", what, n, low, high)
	}
	return ""
}

func validatePositive(what string, ns int64, limit time.Duration) string {
	if ns <= 0 || ns > int64(limit) {
		return fmt.Sprintf("%s of %v, not up to %v", what, time.Duration(ns), limit)
	}
	return ""
}
