package task

import (
	"slices"
	"strconv"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The failing keys are sorted once for all pages of a listing, and again after each change.
func TestLocalSet_FailingKeys(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		s := &localSet{n: c.Node(0), rt: bridge.Of(c.Node(0)).Runtime, name: "tenants"}
		fail := func(key string) (forget func()) {
			return s.rt.Failures.Stuck(base.Work{Kind: base.WorkTask, Name: s.name, Key: key}, errStuck)
		}
		wantKeys := func(want int) {
			t.Helper()
			got := s.failingKeys()
			if len(got) != want || !slices.IsSortedFunc(got, shardKey.compare) {
				t.Fatalf("got %v, want %d sorted keys", got, want)
			}
			if again := s.failingKeys(); &again[0] != &got[0] {
				t.Error("the list was rebuilt although no key has changed")
			}
		}
		for i := range 20 {
			fail(strconv.Itoa(i))
		}
		wantKeys(20)
		forgetFirst, forgetSecond := fail("twice"), fail("twice")
		wantKeys(21)
		forgetFirst()
		wantKeys(21)
		forgetSecond()
		wantKeys(20)
	})
}
