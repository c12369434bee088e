package node_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// A name that is held as one kind can be acquired as that kind again only once it is free.
func mustBeFree(t *testing.T, k harness.HoldKind, s *node.Shard, name string) harness.Held {
	t.Helper()
	h, err := k.Acquire(harness.Within(t, 100*time.Millisecond), s, name)
	if err != nil {
		t.Fatalf("%s: %q is not free at once: %v", k.Name, name, err)
	}
	return h
}
