package fsm

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// admit decides whether an entry may be applied. The entry is nil if it could not be decoded.
// errInvalid rejects the entry, and every replica does the same. errVersion halts the machine,
// because other replicas may understand the entry. A batch's operations are examined only after its
// stamp, because a rejected batch has no effect whatever it contains.
func admit(e *fsmpb.Entry, max, current uint32) error {
	if e == nil {
		return fmt.Errorf("%w: cannot be decoded", errInvalid)
	}
	switch {
	case e.Version > max:
		return fmt.Errorf("%w: entry has version %d, this machine knows up to %d", errVersion, e.Version, max)
	case command.HasUnknown(e), command.HasUnknown(e.GetClaim()), command.HasUnknown(e.GetBatch()):
		return fmt.Errorf("%w: entry holds something unknown", errVersion)
	case e.Version == 0:
		return fmt.Errorf("%w: entry has no version", errInvalid)
	case e.Version > current:
		return fmt.Errorf("%w: entry has version %d, the cluster %d", errInvalid, e.Version, current)
	case e.GetClaim() == nil && e.GetBatch() == nil:
		return fmt.Errorf("%w: entry is neither claim nor batch", errInvalid)
	}
	return nil
}

// checkSupported checks that a batch's operations are all known to this machine.
func (o Options) checkSupported(b *fsmpb.Batch) error {
	for i, op := range b.Ops {
		if !o.supports(op) {
			return fmt.Errorf("%w: operation %d is unknown or holds something unknown", errVersion, i)
		}
		if r := op.GetRaise(); r != nil && r.Version > o.MaxVersion {
			return fmt.Errorf("%w: cluster is raised to %d, this machine knows up to %d", errVersion, r.Version, o.MaxVersion)
		}
	}
	return nil
}

// supports reports whether this machine knows every part of an operation. An operation without a
// kind is malformed, not unknown.
func (o Options) supports(op *fsmpb.Op) bool {
	if op.Kind == nil {
		return !command.HasUnknown(op)
	}
	return o.minVersion(op) != 0 && !command.HasUnknown(op) && !command.HasUnknownInside(op)
}

// Takes reports whether an operation may be proposed. That requires that this machine understands
// it and that the shard has been raised to the version that introduced it, so that every replica
// understands it. Any other operation would halt the replicas that do not. Takes reads only a few
// fields, and waits for a running Apply only if the operation is newer than version 1.
func (m *Machine) Takes(op *fsmpb.Op) bool {
	if !m.options.supports(op) || !command.ValidText(op) || op.GetRaise().GetVersion() > m.options.MaxVersion {
		return false
	}
	v := m.options.minVersion(op)
	return v <= 1 || v <= m.Version()
}

// claimRequest turns a claim's entry into plain values, and checks their bounds.
func claimRequest(c *fsmpb.Claim) (ClaimRequest, error) {
	r := ClaimRequest{Node: c.Node, Incarnation: c.Incarnation, Term: c.Term, Lease: time.Duration(c.Lease),
		Replaces: Token(c.Replaces), Keep: c.Keep, Waited: time.Duration(c.Waited)}
	switch {
	case len(c.Node) == 0 || len(c.Node) > MaxNode:
		return r, fmt.Errorf("%w: node of %d bytes", errInvalid, len(c.Node))
	case r.Lease <= 0 || r.Lease > maxLease:
		return r, fmt.Errorf("%w: lease of %v", errInvalid, r.Lease)
	case r.Waited < 0:
		return r, fmt.Errorf("%w: waited %v", errInvalid, r.Waited)
	}
	return r, nil
}
