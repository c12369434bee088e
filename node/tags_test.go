package node_test

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// New tags reach other nodes, refused tags change nothing, and a restart restores Config.Tags.
func TestNode_SetTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		configured := map[string]string{"role": "old", "rack": "1"}
		c := nodetest.New(t, 2, &nodetest.Options{
			Config: func(_ int, c *node.Config) { c.Tags = configured },
		})
		c.AwaitReady()
		n := c.Node(0)
		tagsSeenBy := func(i int) map[string]string {
			for m := range c.Node(i).Members() {
				if m.ID == n.ID() {
					return m.Tags
				}
			}
			return nil
		}

		want := map[string]string{"role": "new"}
		given := maps.Clone(want)
		if err := n.SetTags(given); err != nil {
			t.Fatal(err)
		}
		given["role"] = "changed by the caller"
		c.Await("the peer sees the new tags", func() bool { return maps.Equal(tagsSeenBy(1), want) })

		long := strings.Repeat("v", 200)
		for name, tags := range map[string]map[string]string{
			"empty key":         {"": "v"},
			"control character": {"k": "a\nb"},
			"long value":        {"k": strings.Repeat("v", 256)},
			"too large in all":  {"a": long, "b": long},
		} {
			err := n.SetTags(tags)
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "Tags") {
				t.Errorf("%s: got %v, want ErrInvalid that names Tags", name, err)
			}
			if got := tagsSeenBy(0); !maps.Equal(got, want) {
				t.Errorf("%s: got tags %v, want %v", name, got, want)
			}
		}

		if err := n.SetTags(nil); err != nil {
			t.Fatal(err)
		}
		c.Await("the peer sees no tags", func() bool { return len(tagsSeenBy(1)) == 0 })

		c.Close(0)
		if err := n.SetTags(want); !errors.Is(err, node.ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
		c.Restart(0)
		c.Await("the peer sees Config.Tags", func() bool { return maps.Equal(tagsSeenBy(1), configured) })
	})
}

// A key or value may have 255 bytes. Open refuses more as an invalid setting.
func TestOpen_LongTag(t *testing.T) {
	c, long := harness.RealConfig(t.TempDir()), strings.Repeat("x", 256)
	for _, c.Tags = range []map[string]string{{"k": long}, {long: "v"}} {
		if _, err := node.Open(t.Context(), c); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "at most 255") {
			t.Errorf("got %v, want ErrInvalid with the limit", err)
		}
	}
	c.Tags, c.Bootstrap = map[string]string{"k": long[1:]}, 0
	harness.MustOpen(t, c)
}
