package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/oarlock/oarlock/node/internal/base/codec"
	"github.com/oarlock/oarlock/transport/secure"
)

// Update replaces the value of key with the result of fn. The argument found tells fn whether the
// record exists. See [Shard.Update]. JSON fields that T lacks are kept; see [Typed].
//
// If the current value cannot be decoded or fails validation, Update returns [ErrBadValue] and
// changes nothing.
func (t Typed[T]) Update(ctx context.Context, key string, fn func(old T, found bool) (T, error)) (Revision, error) {
	return t.Shard.Update(ctx, key, func(old []byte) ([]byte, error) {
		var (
			v        T
			original *codec.Original
			err      error
		)
		if old != nil {
			v, err = t.decode(old)
			if err != nil {
				return nil, err
			}
			original = t.original(old, &v)
		}
		if t.Decode == nil {
			if err := t.protect(func() error { return codec.CheckNumbers[T](old) }); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrBadValue, err)
			}
		}
		v, err = fn(v, old != nil)
		if err != nil {
			return nil, err
		}
		changed, err := t.encode(v)
		if err != nil {
			return nil, err
		}
		return t.keepUnknown(original, v, changed)
	})
}

// CompareAndSwap encodes v and writes it to key if the record was last changed at revision old. See
// [Shard.CompareAndSwap]. JSON fields that T lacks are kept; see [Typed]. To find them, it first reads
// the record, from this node's replica if that has the revision.
func (t Typed[T]) CompareAndSwap(ctx context.Context, key string, old Revision, v T, o *PutOptions) (Revision, error) {
	b, err := t.encode(v)
	if err == nil && old != 0 && t.keepsUnknown() {
		b, err = t.keepUnknownOf(ctx, key, old, v, b)
	}
	if err != nil {
		return 0, fmt.Errorf("compare and swap %q: %w", key, err)
	}
	return t.Shard.CompareAndSwap(ctx, key, old, b, o)
}

// keepUnknownOf is keepUnknown for the value that key had at revision mod.
func (t Typed[T]) keepUnknownOf(ctx context.Context, key string, mod Revision, v T, changed []byte) ([]byte, error) {
	// A revision has only one value, so a replica of any age can supply it.
	r, err := t.Shard.Stale(math.MaxInt64).Get(ctx, key)
	if errors.Is(err, ErrNotFound) || err == nil && r.Mod < mod {
		r, err = t.Shard.Stale(0).Get(ctx, key)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if r.Mod != mod {
		return changed, nil // The swap reports the conflict.
	}
	stored, err := t.decodeUnvalidated(r.Value)
	if err != nil {
		return changed, nil //nolint:nilerr // the swap repairs a value that cannot be decoded
	}
	return t.keepUnknown(t.original(r.Value, &stored), v, changed)
}

// keepsUnknown reports whether a change can have to keep unknown fields. The result of Encode may have any format.
func (t Typed[T]) keepsUnknown() bool { return t.Encode == nil && codec.MayLackFields[T]() }

// original returns what keepUnknown needs of a stored value and its decoded value, or nil.
func (t Typed[T]) original(stored []byte, v *T) *codec.Original {
	if !t.keepsUnknown() {
		return nil
	}
	var known []byte
	err := t.protect(func() (err error) {
		known, err = json.Marshal(*v)
		return err
	})
	if err != nil { // The change may replace the part that cannot be encoded.
		return nil
	}
	return codec.NewOriginal(secure.DecodeText(stored), known, v)
}

// keepUnknown adds the unknown fields of o to changed, which is the encoding of v.
func (t Typed[T]) keepUnknown(o *codec.Original, v T, changed []byte) (merged []byte, err error) {
	err = t.protect(func() error {
		merged = codec.KeepUnknown(o, &v, changed, t.decodeUnvalidated)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w: %w", ErrInvalid, ErrBadValue, err)
	}
	return merged, nil
}

// decodeUnvalidated is decode without Validate.
func (t Typed[T]) decodeUnvalidated(b []byte) (T, error) {
	t.Validate = nil
	return t.decode(b)
}
