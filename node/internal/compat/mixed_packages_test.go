//go:build integration

package compat_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/pool"
)

// Three processes share a pool, a schedule, a service, a barrier, a sequence, entities, messages, a
// rate limit and a CRDT while they roll from a release to the working tree and back. The cluster format
// does not cover all records of these packages, so each version must read what the other wrote.
func TestMixed_Packages(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	config := rig.Config{"Shards": 2}
	c := rig.New(t, 3, release, config)
	u := packageUser{t: t, c: c, start: time.Now().Truncate(time.Second)}
	for i := range c.Len() {
		u.begin(i)
	}
	u.verify()
	for _, binary := range []string{tree, release} {
		for i := range c.Len() {
			c.Stop(i)
			c.Start(i, binary, config)
			c.AwaitReady()
			u.begin(i)
			u.verify()
		}
	}
}

// A packageUser uses the packages on all nodes, and remembers the values that must not fall.
type packageUser struct {
	t      *testing.T
	c      *rig.Cluster
	start  time.Time // of the schedule, which is due every second
	plan   pool.Plan
	lastID uint64
	rounds int // of verifyFeatures
}

func (u *packageUser) begin(i int) {
	u.c.Must(i, protocol.Request{Op: "own-pool", Key: poolName, Count: partitions})
	u.c.Must(i, protocol.Request{Op: "run-schedule", Key: scheduleName, Value: "* * * * * *", Start: u.start})
	u.c.Must(i, protocol.Request{Op: "register", Key: serviceName, Value: u.c.Addr(i)})
	u.c.Must(i, protocol.Request{Op: "open-features"})
}

// verify checks every package through every node.
func (u *packageUser) verify() {
	t, c, began := u.t, u.c, time.Now()
	for i := range c.Len() {
		plan := await(t, c, i, "pool", poolName, func(p pool.Plan) bool { return balanced(p, partitions, c.Len()) })
		for k, old := range u.plan.Partitions {
			if now := plan.Partitions[k]; now.Token < old.Token || now.Token == old.Token && now.Holder != old.Holder {
				t.Errorf("node %d: got partition %+v after %+v", i, now, old)
			}
		}
		u.plan = plan

		s := await(t, c, i, "schedule", scheduleName, func(s cron.Status) bool { return s.Nodes == c.Len() && s.Last.After(began) })
		if want := int64(s.Last.Sub(u.start) / time.Second); s.Completed != want {
			t.Errorf("node %d: got %d completed runs, want %d, one for each due time", i, s.Completed, want)
		}
		await(t, c, i, "service", serviceName, func(all []discovery.Instance) bool { return len(all) == c.Len() })

		id := c.Must(i, protocol.Request{Op: "id", Key: sequenceName, Count: idBlock}).Number
		if id <= u.lastID {
			t.Errorf("node %d: got the ID %d, want one above %d", i, id, u.lastID)
		}
		u.lastID = id + idBlock - 1
	}
	var parties sync.WaitGroup
	for i := range c.Len() {
		parties.Go(func() { // stops with the request
			if r := c.Do(i, protocol.Request{Op: "double-barrier", Key: barrierName, Count: c.Len()}); r.Kind != "" {
				t.Errorf("node %d: double barrier: %s", i, r.Err)
			}
		})
	}
	parties.Wait()
	u.verifyFeatures()
	u.verifyMessages()
}

// verifyMessages sends a message from each of several entities. Each message must arrive once.
func (u *packageUser) verifyMessages() {
	senders := []string{"a", "b", "c", "d"}
	for _, kind := range bankKinds() {
		for _, key := range senders {
			u.c.Must(0, changeEntity(kind, key, "", bank.Change{Pay: 1, Payee: "payee"}))
		}
		want := u.rounds * len(senders)
		got := await(u.t, u.c, 0, "change-entity", kind+"/payee", func(a bank.Account) bool { return a.Balance >= want })
		if got.Balance != want {
			u.t.Errorf("%s: got %d messages, want %d", kind, got.Balance, want)
		}
	}
}

// verifyFeatures makes the same deposit through every node, which counts once and sets one alarm.
// Each node also repeats the first deposit, takes a token and adds to a counter.
func (u *packageUser) verifyFeatures() {
	t, c := u.t, u.c
	u.rounds++
	for _, key := range []string{"a", "b", "c", "d"} { // several keys, to reach holders of both versions
		for i := range c.Len() {
			for _, kind := range bankKinds() {
				for _, id := range []int{u.rounds, 1} {
					c.Must(i, changeEntity(kind, key, fmt.Sprint(id), bank.Change{Amount: 1, Alarm: u.start}))
				}
				got := await(t, c, i, "change-entity", kind+"/"+key, func(a bank.Account) bool { return len(a.Alarms) >= u.rounds })
				if got.Balance != u.rounds || len(got.Alarms) != u.rounds {
					t.Errorf("node %d: %s/%s: got %+v, want %d deposits and alarms", i, kind, key, got, u.rounds)
				}
			}
			await(t, c, i, "allow", key, func(r limit.Result) bool { return r.Allowed })
		}
	}
	for i := range c.Len() {
		c.Must(i, protocol.Request{Op: "count", Key: "key"})
	}
	for i := range c.Len() {
		await(t, c, i, "counter", "key", func(sum int) bool { return sum == u.rounds*c.Len() })
	}
}
