package entity

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Read and Keys see only what has committed, on any shard, and wait for no handler.
func TestKind_ReadAndKeys(t *testing.T) {
	setup{shards: 2}.runBoth(t, func(t *testing.T, r *rig) {
		want := make([]string, 2*indexPage+1)
		harness.Concurrently(len(want), func(k int) {
			want[k] = fmt.Sprintf("a/%03d", k)
			r.do(want[k], add(1))
		})
		r.do("b", add(1))
		r.do(want[0], edit((*Entity[account]).Delete))
		slow := r.start(want[1], steps(add(1), sleep(3*time.Second)))
		r.await(want[0], account{}, 0)
		for _, key := range want[1:20] {
			r.await(key, account{Balance: 1}, 0)
		}
		var got []string
		for key, err := range r.client().Keys(t.Context(), "a/") {
			got = append(got, must(key, err))
		}
		if !slices.Equal(got, want[1:]) {
			t.Errorf("got %q, want %s to %s", got, want[1], want[len(want)-1])
		}
		<-slow
		r.await(want[1], account{Balance: 2}, 0)
		expect(t, errOf(r.client().Read(t.Context(), "")), refused, node.ErrInvalid)
		r.Close(0)
		expect(t, maps.Collect(r.client().Keys(t.Context(), ""))[""], refused, node.ErrClosed)
	})
}
