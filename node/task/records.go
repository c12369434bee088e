package task

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/codec"
)

// An Entry is a key of a set and its value.
type Entry[T any] struct {
	Key   string
	Value T
}

// Put adds a key of 1 to 768 bytes to the set, or changes its value. A changed value restarts the
// task after the old run has returned. A value with the same JSON does not. Put does not wait for the
// task to start.
//
// Put returns node.ErrTooLarge if the JSON exceeds 64 KiB, node.ErrBadValue if JSON cannot represent
// the value, and otherwise the errors of node.Shard.Put. It can be repeated after node.ErrUnknown.
func (s *Set[T]) Put(ctx context.Context, key string, value T) error {
	l := s.local
	data, err := encode(key, value)
	if err == nil {
		err = l.write(ctx, l.n.Shard(key), []node.Op{node.PutOp(l.prefix+key, data, nil)})
	}
	return l.keyError("put", key, err)
}

// Delete removes a key from the set, which stops its task. It does not wait for the task to return.
// A key that is not in the set is no error. The errors are those of node.Shard.Delete.
func (s *Set[T]) Delete(ctx context.Context, key string) error {
	l := s.local
	err := checkKey(key)
	if err == nil {
		err = l.write(ctx, l.n.Shard(key), []node.Op{node.DeleteOp(l.prefix + key)})
	}
	return l.keyError("delete", key, err)
}

// Get returns the value of a key. The read is linearizable. Get returns node.ErrNotFound if the key
// is not in the set, node.ErrBadValue if the value is not a T, and otherwise the errors of
// node.Shard.Get.
func (s *Set[T]) Get(ctx context.Context, key string) (value T, _ error) {
	l := s.local
	if err := checkKey(key); err != nil {
		return value, l.keyError("get", key, err)
	}
	record, err := l.n.Shard(key).Get(ctx, l.prefix+key)
	if err == nil {
		value, err = decode[T](record.Value)
	}
	return value, l.keyError("get", key, err)
}

// List yields all keys and values, one shard after another. It includes every change that was
// acknowledged before the call.
//
// A value that is not a T is yielded with its key and node.ErrBadValue, and the sequence continues.
// Any other error is that of node.Shard.List, and ends the sequence.
func (s *Set[T]) List(ctx context.Context) iter.Seq2[Entry[T], error] {
	l := s.local
	return func(yield func(Entry[T], error) bool) {
		for shard := range l.n.Shards() {
			for stored, err := range l.list(ctx, shard) {
				if err != nil {
					yield(Entry[T]{}, fmt.Errorf("list task set %q: %w", l.name, err))
					return
				}
				value, err := decode[T](stored.Value)
				if !yield(Entry[T]{stored.Key, value}, l.keyError("list", stored.Key, err)) {
					return
				}
			}
		}
	}
}

// list yields the tasks of one shard. An error comes last.
func (s *localSet) list(ctx context.Context, shard *node.Shard) iter.Seq2[Entry[[]byte], error] {
	return func(yield func(Entry[[]byte], error) bool) {
		listing, err := shard.List(ctx, s.prefix, &node.ListOptions{From: s.marker() + "\x00"})
		if err != nil {
			yield(Entry[[]byte]{}, err)
			return
		}
		for record, err := range listing.All() {
			if !yield(Entry[[]byte]{strings.TrimPrefix(record.Key, s.prefix), record.Value}, err) {
				return
			}
		}
	}
}

// marker names the record that is written with every change of the set in a shard. Its revision
// tells a mirror whether it has seen all changes.
func (s *localSet) marker() string { return s.prefix }

// write applies changes of the tasks in one shard.
func (s *localSet) write(ctx context.Context, shard *node.Shard, changes []node.Op) error {
	_, err := shard.Txn(ctx, node.Txn{Then: append(changes, node.PutOp(s.marker(), nil, nil))})
	return err
}

// keyError names the operation and its key in err, unless err is nil.
func (s *localSet) keyError(verb, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s task %.100q of set %q: %w", verb, key, s.name, err)
}

func checkKey(key string) error {
	switch {
	case key == "":
		return fmt.Errorf("%w: the key is empty", node.ErrInvalid)
	case len(key) > maxKey:
		return fmt.Errorf("%w: the key has %d bytes, at most %d are allowed", node.ErrTooLarge, len(key), maxKey)
	}
	return nil
}

// encode checks a key and its value, and returns the value's JSON.
func encode[T any](key string, value T) ([]byte, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	data, err := codec.Encode(nil, &value)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", node.ErrBadValue, err)
	}
	if len(data) > maxValue {
		return nil, fmt.Errorf("%w: the value has %d bytes, at most %d are allowed", node.ErrTooLarge, len(data), maxValue)
	}
	return data, nil
}

func decode[T any](data []byte) (T, error) {
	value, err := codec.Decode[T](nil, data)
	if err != nil {
		var zero T
		return zero, fmt.Errorf("%w: %w", node.ErrBadValue, err)
	}
	return value, nil
}
