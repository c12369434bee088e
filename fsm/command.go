package fsm

import (
	"fmt"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// command is a decoded entry. Decoding needs no state, so it is done before the machine is locked.
type command struct {
	entry *fsmpb.Entry // nil: cannot be decoded
}

// parseEntry decodes an entry. If the generated decoder rejects it, the protobuf library's decoder
// decides: a known field with a different wire type counts as unknown, not as malformed.
func parseEntry(data []byte) command {
	e := new(fsmpb.Entry)
	if e.UnmarshalVT(data) != nil && proto.Unmarshal(data, e) != nil {
		return command{}
	}
	return command{e}
}

// admit decides whether an entry may be applied. ErrInvalid rejects the entry, and every replica
// does the same. ErrVersion halts the machine, because other replicas may understand the entry. A
// batch's operations are examined only after its stamp, because a rejected batch has no effect
// whatever it contains.
func (c command) admit(max, current uint32) error {
	e := c.entry
	if e == nil {
		return fmt.Errorf("%w: cannot be decoded", ErrInvalid)
	}
	switch {
	case e.Version > max:
		return fmt.Errorf("%w: entry has version %d, this machine knows up to %d", ErrVersion, e.Version, max)
	case hasUnknown(e), hasUnknown(e.GetClaim()), hasUnknown(e.GetBatch()):
		return fmt.Errorf("%w: entry holds something unknown", ErrVersion)
	case e.Version == 0:
		return fmt.Errorf("%w: entry has no version", ErrInvalid)
	case e.Version > current:
		return fmt.Errorf("%w: entry has version %d, the cluster %d", ErrInvalid, e.Version, current)
	case e.GetClaim() == nil && e.GetBatch() == nil:
		return fmt.Errorf("%w: entry is neither claim nor batch", ErrInvalid)
	}
	return nil
}

// checkSupported checks that a batch's operations are all known to this machine.
func (o Options) checkSupported(b *fsmpb.Batch) error {
	for i, op := range b.Ops {
		if !o.supports(op) {
			return fmt.Errorf("%w: operation %d is unknown or holds something unknown", ErrVersion, i)
		}
		if r := op.GetRaise(); r != nil && r.Version > o.MaxVersion {
			return fmt.Errorf("%w: cluster is raised to %d, this machine knows up to %d", ErrVersion, r.Version, o.MaxVersion)
		}
	}
	return nil
}

// supports reports whether this machine knows every part of an operation. An operation without a
// kind is malformed, not unknown.
func (o Options) supports(op *fsmpb.Op) bool {
	if op.Kind == nil {
		return !hasUnknown(op)
	}
	return o.minVersion(op) != 0 && !hasUnknown(op) && !hasUnknownInside(op)
}

// Takes reports whether an operation may be proposed. That requires that this machine understands
// it and that the shard has been raised to the version that introduced it, so that every replica
// understands it. Any other operation would halt the replicas that do not. Takes reads only a few
// fields, and waits for a running Apply only if the operation is newer than version 1.
func (m *Machine) Takes(op *fsmpb.Op) bool {
	if !m.options.supports(op) || !validText(op) || op.GetRaise().GetVersion() > m.options.MaxVersion {
		return false
	}
	v := m.options.minVersion(op)
	return v <= 1 || v <= m.Version()
}

// validText reports whether the strings of an operation are UTF-8, as protobuf requires. The
// generated codec does not check this, and a binary without that codec would reject an entry that
// other replicas apply.
func validText(op *fsmpb.Op) bool {
	return utf8.ValidString(op.GetOpenSession().GetNode()) && utf8.ValidString(op.GetEndFormer().GetNode()) && utf8.ValidString(op.GetTransfer().GetNode())
}

// minVersionOf returns the version that introduced the operation's kind, or zero if the kind is
// unknown.
func minVersionOf(op *fsmpb.Op) uint32 {
	switch {
	case opBody(op) == nil:
		return 0
	case op.GetSweep() != nil:
		return 2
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

func hasUnknown(m proto.Message) bool {
	if x, ok := m.(interface{ HasUnknown() bool }); ok {
		return x.HasUnknown()
	}
	return len(m.ProtoReflect().GetUnknown()) > 0
}

// hasUnknownInside reports whether a message nested in an operation contains anything unknown.
func hasUnknownInside(op *fsmpb.Op) bool {
	for _, g := range op.Guards {
		if hasUnknown(g) || g.Kind > fsmpb.Guard_JOB {
			return true
		}
	}
	for _, s := range op.GetCheckpoint().GetSessions() {
		if hasUnknown(s) {
			return true
		}
	}
	for _, s := range op.GetRelease().GetSessions() {
		if hasUnknown(s) {
			return true
		}
	}
	m := opBody(op)
	k, ok := m.(opWithKind)
	return hasUnknown(m) || recordOpHasUnknown(op) || ok && k.GetKind() > fsmpb.Lock_JOB || op.GetLock().GetMode() > fsmpb.Lock_PERMIT
}

// claimRequest turns a claim's entry into plain values, and checks their bounds.
func claimRequest(c *fsmpb.Claim) (ClaimRequest, error) {
	r := ClaimRequest{Node: c.Node, Incarnation: c.Incarnation, Term: c.Term, Lease: time.Duration(c.Lease),
		Replaces: Token(c.Replaces), Keep: c.Keep, Waited: time.Duration(c.Waited)}
	switch {
	case len(c.Node) == 0 || len(c.Node) > MaxNode:
		return r, fmt.Errorf("%w: node of %d bytes", ErrInvalid, len(c.Node))
	case r.Lease <= 0 || r.Lease > MaxLease:
		return r, fmt.Errorf("%w: lease of %v", ErrInvalid, r.Lease)
	case r.Waited < 0:
		return r, fmt.Errorf("%w: waited %v", ErrInvalid, r.Waited)
	}
	return r, nil
}

// validateOp returns the reason why an operation is malformed, or "" if it is well formed.
func validateOp(op *fsmpb.Op) string {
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
		return firstReason(validateSize("node", len(o.Node), 1, MaxNode), validateSize("nonce", len(o.Nonce), NonceSize, NonceSize),
			validatePositive("ttl", o.Ttl, MaxTTL))
	case *fsmpb.Op_EndSessions:
		return validateSessionCount(max(len(k.EndSessions.Ids), len(k.EndSessions.Unheard)))
	case *fsmpb.Op_Renew:
		return validateSessionCount(len(k.Renew.Ids))
	case *fsmpb.Op_EndFormer:
		return firstReason(validateSize("node", len(k.EndFormer.Node), 1, MaxNode), validateSessionCount(len(k.EndFormer.Unheard)))
	case *fsmpb.Op_Checkpoint:
		return validateSilences(k.Checkpoint.Sessions)
	case *fsmpb.Op_Release:
		return validateSilences(k.Release.Sessions)
	case *fsmpb.Op_Lock:
		return firstReason(requireSession(op), validateLock(k.Lock))
	case *fsmpb.Op_CancelLock:
		if k.CancelLock.Seq == 0 || k.CancelLock.Seq == op.Seq {
			return "cancels nothing or itself"
		}
		return requireSession(op)
	}
	return firstReason(validateRecordOp(op), validateLockOp(op))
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

// firstReason is the first reason that is not empty.
func firstReason(reasons ...string) string {
	for _, r := range reasons {
		if r != "" {
			return r
		}
	}
	return ""
}
