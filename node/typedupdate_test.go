package node_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func wantStoredText(t *testing.T, what string, s *node.Shard, want string) {
	t.Helper()
	if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != want {
		t.Errorf("%s: got %s, %v, want %s", what, r.Value, err, want)
	}
}

// Update and CompareAndSwap keep the fields that the type lacks, on the owner, on a follower and on a client.
// Put keeps nothing, and neither does a custom encoding or the repair of a bad value.
func TestTyped_UnknownFields(t *testing.T) {
	const stored, kept, dropped = `{"Rate":1,"Burst":500}`, `{"Burst":500,"Rate":2}`, `{"Rate":2}`
	type write func(l node.Typed[limits], mod node.Revision) (node.Revision, error)
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		update := func(l node.Typed[limits], _ node.Revision) (node.Revision, error) {
			return l.Update(ctx, "k", func(limits, bool) (limits, error) { return limits{2}, nil })
		}
		swap := func(l node.Typed[limits], mod node.Revision) (node.Revision, error) {
			return l.CompareAndSwap(ctx, "k", mod, limits{2}, nil)
		}
		put := func(l node.Typed[limits], _ node.Revision) (node.Revision, error) {
			return l.Put(ctx, "k", limits{2}, nil)
		}
		encode := func(l limits) ([]byte, error) { return json.Marshal(l) }
		for _, test := range []struct {
			name         string
			typed        node.Typed[limits]
			write        write
			stored, want string
		}{
			{"update", node.Typed[limits]{}, update, stored, kept},
			{"update with defaults", node.Typed[limits]{Decode: node.DecodeWithDefaults(limits{9})}, update, `{"Burst":500}`, kept},
			{"update of a text file", node.Typed[limits]{}, update, "\ufeff" + stored + "\r\n", kept},
			{"update with Encode", node.Typed[limits]{Encode: encode}, update, stored, dropped},
			{"swap", node.Typed[limits]{}, swap, stored, kept},
			{"swap of an invalid value", node.Typed[limits]{Validate: validLimits}, swap, `{"Rate":-1,"Burst":500}`, kept},
			{"swap of a bad value", node.Typed[limits]{}, swap, `{"Rate":"x","Burst":500}`, dropped},
			{"put", node.Typed[limits]{}, put, stored, dropped},
		} {
			for _, n := range c.Nodes() {
				what := fmt.Sprint(test.name, " on ", n.Name())
				test.typed.Shard = n.ShardAt(1)
				_, err := test.write(test.typed, harness.MustPut(t, test.typed.Shard, "k", test.stored))
				harness.WantErr(t, what, err, nil)
				wantStoredText(t, what, test.typed.Shard, test.want)
			}
		}
		for _, n := range c.Nodes() {
			l := node.Typed[limits]{Shard: n.ShardAt(1)}
			outdated := harness.MustPut(t, l.Shard, "k", stored)
			harness.MustPut(t, l.Shard, "k", stored)
			_, err := swap(l, outdated)
			harness.WantErr(t, "swap of a changed record", err, node.ErrConflict)
			_, err = l.CompareAndSwap(ctx, "absent", outdated, limits{}, nil)
			harness.WantErr(t, "swap of no record", err, node.ErrConflict)
		}
	})
}

// The manual's recipe for a rename loses no change, whichever of two neighbouring releases writes next.
func TestTyped_Rename(t *testing.T) {
	type (
		first struct{ Dollars int }
		both  struct {
			Dollars int `json:",omitempty"`
			Cents   int `json:",omitempty"`
		}
	)
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "k", `{"Dollars":0,"Owner":"ada"}`)
		addDollar := func(release int) (dollars int, err error) {
			if release == 1 {
				_, err = node.Typed[first]{Shard: s}.Update(t.Context(), "k", func(v first, _ bool) (first, error) {
					dollars = v.Dollars + 1
					return first{dollars}, nil
				})
				return dollars, err
			}
			_, err = node.Typed[both]{Shard: s}.Update(t.Context(), "k", func(v both, _ bool) (both, error) {
				dollars = v.Dollars + v.Cents/100 + 1
				if release == 2 {
					return both{Dollars: dollars}, nil
				}
				return both{Cents: 100 * dollars}, nil
			})
			return dollars, err
		}
		// Each release is rolled out, rolled back and rolled out again.
		for i, release := range []int{1, 2, 1, 1, 2, 3, 2, 2, 3} {
			if got, err := addDollar(release); got != i+1 || err != nil {
				t.Fatalf("write %d by release %d: got %d dollars, %v, want %[1]d", i+1, release, got, err)
			}
		}
		wantStoredText(t, "at the end", s, `{"Cents":900,"Owner":"ada"}`)
	})
}
