//go:build integration

package records_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func atMost100(price int) error {
	if price > 100 {
		return errors.New("too expensive")
	}
	return nil
}

// A Live that starts on a bad value agrees with a Live that has seen every change.
func TestLive_StartsOnBadValue(t *testing.T) {
	const deletion, initial = "<delete>", 10
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		for key, row := range map[string]struct {
			writes []string
			want   int
		}{
			"Typo":               {[]string{"20", "25", "30.0"}, 25},
			"SeveralBadValues":   {[]string{"25", "null", "101", ""}, 25},
			"SeveralPages":       {append([]string{"25"}, slices.Repeat([]string{"x"}, 120)...), 25},
			"NeverValid":         {[]string{"x", "y"}, initial},
			"Deleted":            {[]string{"25", deletion, "x"}, initial},
			"ValidAfterDeletion": {[]string{"25", deletion, "26", "x"}, 26},
		} {
			open := func(i int) *node.Live[int] {
				live, err := node.Typed[int]{Shard: c.Node(i).ShardAt(1), Validate: atMost100}.Live(t.Context(), key, initial)
				if err != nil {
					t.Fatal(err)
				}
				return live
			}
			early := open(0)
			for _, value := range row.writes {
				if value != deletion {
					harness.MustPut(t, s, key, value)
				} else if _, err := s.Delete(t.Context(), key); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			late := open(1)
			if late.Load() != row.want || early.Load() != row.want || late.Revision() != early.Revision() {
				t.Errorf("%s: got %d at revision %d beside %d at revision %d, want %d twice",
					key, late.Load(), late.Revision(), early.Load(), early.Revision(), row.want)
			}
			harness.WantErr(t, key, late.Err(), node.ErrBadValue)
			if !slices.ContainsFunc(c.Node(1).BadValues(), func(v node.BadValue) bool { return v.Key == key }) {
				t.Errorf("%s: got the bad values %v, want the key among them", key, c.Node(1).BadValues())
			}
		}
	})
}

// The valid value may be older than the history, if the change that replaced it is retained. A Live that has
// fallen behind the history searches the history too.
func TestLive_BadValueAfterCompaction(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1, Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		compact := func() {
			for i := range 150 {
				harness.MustPut(t, s, "other", fmt.Sprint(i))
			}
			time.Sleep(2 * harness.TrimDelay)
		}
		open := func() *node.Live[int] {
			live, err := node.Typed[int]{Shard: c.Node(1).ShardAt(1)}.Live(t.Context(), "price", 10)
			if err != nil {
				t.Fatal(err)
			}
			return live
		}
		harness.MustPut(t, s, "price", "20")
		behind := open()
		c.Isolate(1)
		harness.MustPut(t, s, "price", "25")
		compact()
		harness.MustPut(t, s, "price", "30.0")
		c.Heal()
		c.Await("the bad value", func() bool { return behind.Err() != nil })
		if got := []int{behind.Load(), open().Load()}; !slices.Equal(got, []int{25, 25}) {
			t.Errorf("got %v after a partition and at a start, want 25 twice", got)
		}
		compact()
		late := open()
		if got := late.Load(); got != 10 {
			t.Errorf("got %d once the history has no change of the key, want the initial value", got)
		}
		harness.WantErr(t, "Err", late.Err(), node.ErrBadValue)
	})
}

// Live refuses null unless the type can hold null. Get accepts it.
func TestLive_Null(t *testing.T) {
	type limits struct{ Uploads int }
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		plainText := node.Typed[string]{
			Shard:  s,
			Encode: func(v string) ([]byte, error) { return []byte(v), nil },
			Decode: func(b []byte) (string, error) { return strings.TrimSpace(string(b)), nil },
		}
		for _, null := range []string{"null", " null\n", "\uFEFFnull\r\n", "\xff\xfen\x00u\x00l\x00l\x00"} {
			harness.MustPut(t, s, "k", null)
			wantLiveErr(t, node.Typed[int]{Shard: s}, node.ErrBadValue)
			wantLiveErr(t, node.Typed[string]{Shard: s}, node.ErrBadValue)
			wantLiveErr(t, node.Typed[time.Time]{Shard: s}, node.ErrBadValue)
			wantLiveErr(t, node.Typed[limits]{Shard: s, Decode: node.DecodeWithDefaults(limits{1})}, node.ErrBadValue)
			wantLiveErr(t, node.Typed[*int]{Shard: s}, nil)
			wantLiveErr(t, node.Typed[[]int]{Shard: s}, nil)
			wantLiveErr(t, node.Typed[map[string]int]{Shard: s}, nil)
			wantLiveErr(t, plainText, nil)
		}
	})
}

func wantLiveErr[T any](t *testing.T, records node.Typed[T], want error) {
	t.Helper()
	var zero T
	live, err := records.Live(t.Context(), "k", zero)
	if err != nil {
		t.Fatal(err)
	}
	_, r, err := records.Get(t.Context(), "k")
	what := fmt.Sprintf("%q as %T", r.Value, zero)
	harness.WantErr(t, "Get of "+what, err, nil)
	harness.WantErr(t, "Live of "+what, live.Err(), want)
}
