package service

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Joined returns a channel that is closed once this node has reached the shard's owner, and has asked
// the other members for their URLs. Until then the node serves nothing, because its answers could make
// clients forget the endpoints that work.
func (s *Service) Joined() <-chan struct{} { return s.joined }

// AwaitJoined waits for Joined until ctx ends, or without a deadline for the node's RequestTimeout.
func (s *Service) AwaitJoined(ctx context.Context) error {
	select {
	case <-s.joined:
		return nil
	default: // Only a request that waits needs a timer.
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.node.RequestTimeout())
		defer cancel()
	}
	select {
	case <-s.joined:
		return nil
	case <-ctx.Done():
		return rpctypes.ErrGRPCTimeout
	}
}

// join closes Joined, and then announces this node's new URLs until ctx ends.
func (s *Service) join(ctx context.Context) {
	select {
	case <-s.leader.reached:
	case <-ctx.Done():
		return
	}
	s.members.exchange(ctx)
	close(s.joined)
	for {
		select {
		case <-s.members.advertised:
			s.members.exchange(ctx)
		case <-ctx.Done():
			return
		}
	}
}
