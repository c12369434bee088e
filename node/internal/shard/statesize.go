package shard

import (
	"context"
	"errors"
)

// StateBytes returns the size of the local replica's state as it would be sent to a new replica. It
// reads the state, and stops soon after limit bytes.
func (local *Local) StateBytes(ctx context.Context, limit uint64) (uint64, error) {
	state, _, err := local.Pin(ctx, true)
	if err != nil {
		return 0, err
	}
	defer state.Close()
	counter := byteCounter{limit: limit}
	if err := state.Save(&counter, ctx.Done()); err != nil && !errors.Is(err, errCountedEnough) {
		return 0, err
	}
	return counter.bytes, nil
}

var errCountedEnough = errors.New("the limit is reached")

// A byteCounter counts and discards what is written to it, up to a limit.
type byteCounter struct{ bytes, limit uint64 }

func (c *byteCounter) Write(b []byte) (int, error) {
	if c.bytes >= c.limit {
		return 0, errCountedEnough
	}
	c.bytes += uint64(len(b))
	return len(b), nil
}
