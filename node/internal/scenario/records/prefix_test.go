package records_test

import (
	"context"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// errorOfFirst returns the error of a sequence's first element.
func errorOfFirst[T any](seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		return err
	}
	return nil
}

// A prefix may be as long as a key. A longer prefix can match nothing, and every call refuses it.
func TestShard_LongPrefix(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		s := c.Node(0).ShardAt(1)
		longest := strings.Repeat("k", 1024)
		revision, err := s.Put(ctx, longest, []byte("1"), nil)
		harness.WantErr(t, "Put", err, nil)
		from := &node.WatchOptions{From: revision}
		for name, call := range map[string]func(prefix string) error{
			"Watch":        func(p string) error { return errorOfFirst(s.Watch(ctx, p, from)) },
			"Typed.Watch":  func(p string) error { return errorOfFirst(node.Typed[int]{Shard: s}.Watch(ctx, p, from)) },
			"Locks":        func(p string) error { return errorOfFirst(s.Locks(ctx, p)) },
			"Jobs":         func(p string) error { return errorOfFirst(s.Jobs(ctx, p)) },
			"List":         func(p string) error { _, err := s.List(ctx, p, nil); return err },
			"DeletePrefix": func(p string) error { _, _, err := s.DeletePrefix(ctx, p); return err },
		} {
			harness.WantErr(t, name+" at the limit", call(longest), nil)
			harness.WantErr(t, name+" above the limit", call(longest+"k"), node.ErrTooLarge)
		}
	})
}
