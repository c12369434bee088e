package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/transport/secure"
)

// decodeLive is decode for a Live value, which also refuses a null that the type cannot hold. Tools such
// as jq print null for a missing field, and JSON would silently decode it as zero.
func (t Typed[T]) decodeLive(b []byte) (T, error) {
	v, err := t.decode(b)
	if err != nil || !isNull(b) {
		return v, err
	}
	var zero T
	// An encoding other than JSON may have an ordinary value with this text.
	if t.encodesAsNull(zero) || t.encodesAsNull(v) {
		return v, nil
	}
	return zero, fmt.Errorf("%w: the type %T cannot be null", ErrBadValue, zero)
}

func (t Typed[T]) encodesAsNull(v T) bool {
	var b []byte
	// The log gets no panic, because Encode need not expect the zero value.
	err := Typed[T]{}.protect(func() (err error) {
		if t.Encode != nil {
			b, err = t.Encode(v)
		} else {
			b, err = json.Marshal(v)
		}
		return err
	})
	return err == nil && isNull(b)
}

func isNull(b []byte) bool { return string(bytes.TrimSpace(secure.DecodeText(b))) == "null" }

// lastValid searches the history for the value that the bad record replaced, as a Live value would have it
// after seeing every change. It waits for a quorum. If the history does not reach that far, found is false.
func (t Typed[T]) lastValid(ctx context.Context, bad Record, initial T) (s liveState[T], found bool) {
	ctx = base.InBackground(ctx)
	for {
		s, found, err := t.searchHistory(ctx, bad, initial)
		if !base.IsOutage(err) || !syncx.Sleep(ctx, base.MaxPause) {
			return s, found
		}
	}
}

func (t Typed[T]) searchHistory(ctx context.Context, bad Record, initial T) (s liveState[T], found bool, err error) {
	for e, err := range t.Shard.History(ctx, bad.Key) {
		switch {
		case err != nil:
			return s, false, err
		case e.Revision > bad.Mod: // The watch will report this change.
			continue
		case e.Prev.Mod == 0: // This change created the record, so any earlier value was deleted.
			return liveState[T]{value: initial}, true, nil
		}
		// Prev reaches a value whose own change has left the history, as after weeks without a change.
		if v, err := t.decodeLive(e.Prev.Value); err == nil {
			return liveState[T]{value: v, revision: e.Prev.Mod}, true, nil
		}
	}
	return s, false, nil
}
