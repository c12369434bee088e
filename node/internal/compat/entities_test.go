//go:build integration

package compat_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/nodetest"
)

// entityState is what a release reported about its entities, by kind and key:
//
//   - "paid" has a balance of 130, and keeps the answers to "invoice" and "too much".
//   - "due" has an alarm that is still to come when the checks begin.
//   - "frozen" has an alarm that has failed.
//   - "closed" was deleted.
type entityState map[string]map[string]entity.Info

func bankKinds() []string { return []string{bank.OnShards, bank.InPool} }

// changeEntity returns the request for a call. id is an optional idempotency key.
func changeEntity(kind, key, id string, c bank.Change) protocol.Request {
	value, _ := json.Marshal(c)
	return protocol.Request{Op: "change-entity", Key: kind + "/" + key, CallID: id, Value: string(value)}
}

func writeEntities(t *testing.T, c *rig.Cluster) entityState {
	for i := range c.Len() {
		c.Must(i, protocol.Request{Op: "open-features"})
	}
	s := entityState{}
	for _, kind := range bankKinds() {
		if r := c.Do(0, changeEntity(kind, "paid", "too much", bank.Change{Amount: -1})); r.Kind != protocol.Failed {
			t.Fatalf("overdraft: got %+v, want a failure", r)
		}
		c.Must(0, changeEntity(kind, "paid", "invoice", bank.Change{Amount: 100}))
		for i := range c.Len() {
			c.Must(i, changeEntity(kind, "paid", "", bank.Change{Amount: 10}))
		}
		c.Must(1, changeEntity(kind, "due", "", bank.Change{Alarm: time.Now().Add(3 * goldenTTL)}))
		c.Must(1, changeEntity(kind, "frozen", "", bank.Change{Alarm: time.Now(), Freeze: true}))
		c.Must(2, changeEntity(kind, "closed", "", bank.Change{Amount: 5}))
		c.Must(2, changeEntity(kind, "closed", "", bank.Change{Delete: true}))
		s[kind] = map[string]entity.Info{}
		for _, key := range []string{"paid", "due", "frozen", "closed"} {
			s[kind][key] = await(t, c, 0, "entity", kind+"/"+key, func(e entity.Info) bool { return key != "frozen" || e.AlarmFailures > 0 })
		}
	}
	return s
}

// checkContinues checks that the entities are as the release left them, that repeated calls get their
// first answers, and that each alarm runs once. It returns the operations of the served kinds on one node.
func (s entityState) checkContinues(t *testing.T, c *nodetest.Cluster) map[string]*bank.Operation {
	banks := map[string]*bank.Operation{}
	for kind := range s {
		s.checkStored(t, c.Node(0), kind)
	}
	for kind, old := range s {
		var op *bank.Operation
		for _, n := range c.Nodes() {
			op = serveBank(t, n, kind)
		}
		banks[kind] = op
		ctx := t.Context()
		if got, err := op.CallWithID(ctx, "paid", "invoice", bank.Change{Amount: 100}); err != nil || got.Balance != 100 {
			t.Errorf("%s: repeated call: got %+v, %v, want the first answer, 100", kind, got, err)
		}
		if _, err := op.CallWithID(ctx, "paid", "too much", bank.Change{Amount: -1}); !errors.Is(err, bank.ErrOverdrawn) {
			t.Errorf("%s: repeated failure: got %v, want ErrOverdrawn", kind, err)
		}
		for key, want := range map[string]int{"paid": 131, "closed": 1, "frozen": 1} { // This thaws "frozen".
			if got, err := op.Call(ctx, key, bank.Change{Amount: 1}); err != nil || got.Balance != want {
				t.Errorf("%s/%s: got %+v, %v, want a balance of %d", kind, key, got, err, want)
			}
		}
		time.Sleep(max(0, time.Until(old["due"].Alarm)) + 30*time.Second)
		for _, key := range []string{"due", "frozen"} { // A call would wake an entity whose alarm was lost.
			info, err := entity.Inspect(ctx, c.Node(0), kind, key)
			var got bank.Account
			must(t, errors.Join(err, json.Unmarshal(info.State, &got)))
			if len(got.Alarms) != 1 || key == "frozen" && got.Alarms[0] != old[key].AlarmError {
				t.Errorf("%s/%s: got the alarms %q, want one, with the ID of any failed attempt (%q)", kind, key, got.Alarms, old[key].AlarmError)
			}
		}
	}
	return banks
}

func (s entityState) checkStored(t *testing.T, n *node.Node, kind string) {
	stored := func(e entity.Info) string {
		return fmt.Sprintln(e.Shard, e.Pool, e.Partition, e.Exists, string(e.State), e.Version, e.Alarm.UTC(), e.AlarmError)
	}
	for key, want := range s[kind] {
		if got, err := entity.Inspect(t.Context(), n, kind, key); err != nil || stored(got) != stored(want) {
			t.Errorf("%s/%s: got %q, %v, want %q", kind, key, stored(got), err, stored(want))
		}
	}
}

func serveBank(t *testing.T, n *node.Node, name string) *bank.Operation {
	kind, op, err := bank.Open(t.Context(), n, name)
	must(t, err)
	go kind.Serve(t.Context()) // stops with the test
	return op
}

// startBank gives commands and metrics an entity to report, whose alarm and message are overdue.
func startBank(t *testing.T, n *node.Node) {
	change := bank.Change{Amount: 1, Alarm: time.Now().Add(-time.Minute), Freeze: true, Pay: -1, Payee: "empty"}
	_, err := serveBank(t, n, bank.InPool).Call(t.Context(), "acme", change)
	must(t, err)
	time.Sleep(15 * time.Second)
}
