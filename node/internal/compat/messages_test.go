//go:build integration

package compat_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
)

// waitingMessages has the number of messages that each sender of each kind still has to deliver to
// the entity "payee", whose balance is 1:
//
//   - "payer" has delivered 1. Its message of -5 fails, and its message of 100 waits behind that.
//   - "gone" was deleted while it sent a message of -3, which fails.
type waitingMessages map[string]int

func writeMessages(t *testing.T, c *rig.Cluster) waitingMessages {
	for _, kind := range bankKinds() {
		for _, amount := range []int{1, -5, 100} {
			c.Must(0, changeEntity(kind, "payer", "", bank.Change{Pay: amount, Payee: "payee"}))
		}
		c.Must(1, changeEntity(kind, "gone", "", bank.Change{Pay: -3, Payee: "payee", Delete: true}))
		await(t, c, 0, "change-entity", kind+"/payee", func(a bank.Account) bool { return a.Balance == 1 })
	}
	return waitingMessages{"payer": 2, "gone": 1}
}

// checkContinues checks that the messages still wait in their order, and that each takes effect once.
// The kinds must be served.
func (w waitingMessages) checkContinues(t *testing.T, n *node.Node, banks map[string]*bank.Operation) {
	if w == nil {
		return
	}
	for kind, op := range banks {
		if diff := cmp.Diff(w, overdueMessages(t, n, kind)); diff != "" {
			t.Errorf("%s: waiting messages (-want +got):\n%s", kind, diff)
		}
		if got, err := op.Call(t.Context(), "payee", bank.Change{Amount: 10}); err != nil || got.Balance != 11 {
			t.Errorf("%s: before the messages: got %+v, %v, want a balance of 11", kind, got, err)
		}
	}
	time.Sleep(time.Minute) // longer than the backoff
	for kind, op := range banks {
		if got, err := op.Call(t.Context(), "payee", bank.Change{}); err != nil || got.Balance != 103 {
			t.Errorf("%s: after the messages: got %+v, %v, want a balance of 103", kind, got, err)
		}
		if left := overdueMessages(t, n, kind); len(left) > 0 {
			t.Errorf("%s: got the waiting messages %v, want none", kind, left)
		}
	}
}

func overdueMessages(t *testing.T, n *node.Node, kind string) waitingMessages {
	found := waitingMessages{}
	for shard := 1; shard <= goldenShards; shard++ {
		for m, err := range entity.OverdueMessages(t.Context(), n, kind, shard) {
			must(t, err)
			found[m.From]++
		}
	}
	return found
}
