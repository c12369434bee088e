package entity

import (
	"errors"

	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// This file serves clusters in which a node may still run release 0.3.0.

// upgraded reports whether the cluster's format allows messages, and what was added with them.
func (k *kind) upgraded() bool { return k.n.ClusterFormat() >= base.MessagesFormat }

// checkMessagesFormat refuses a message that such a node would not deliver.
func (k *kind) checkMessagesFormat() error {
	if !k.upgraded() {
		return delivery.Transient(base.FormatError(errors.ErrUnsupported, "a message", base.MessagesFormat, k.n.ClusterFormat()))
	}
	return nil
}

// checkCycleForOldHolder detects a cycle on the caller's side, because such a holder does not.
func (k *kind) checkCycleForOldHolder(q *pb.Request, key string) error {
	if err := k.cycleIn(q, key); err != nil && !k.upgraded() {
		return err
	}
	return nil
}
