package task_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/nodetest"
)

const gateKey = keyspace.TaskGates + "tenants"

// registerOldWorker stores the record of a worker of release 0.5.0 that takes no partitions.
func (f *fleet) registerOldWorker(i int) {
	harness.MustPut(f.t, f.Node(i).Shard(f.pool), "oarlock/pool/"+f.pool+"/worker/old", `{"weight":1,"state":"leaving"}`)
}

// withSlowRun runs a test in a pool in which the run of one key does not return before release is
// called.
func withSlowRun(t *testing.T, test func(t *testing.T, f *fleet, slow *taskRun, release func())) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		release := f.slowStop("key-0")
		f.startAll()
		test(t, f, f.running(f.fill(1)[0]), release)
	})
}

// An old worker that joins finds the gate sealed for exactly as long as a key is locked.
func TestOldWorker_JoinsLater(t *testing.T) {
	withSlowRun(t, func(t *testing.T, f *fleet, slow *taskRun, release func()) {
		admitsOld := func() bool {
			gate, err := f.Node(0).Shard(slow.Key).Get(t.Context(), gateKey)
			return err == nil && string(gate.Value) == f.pool
		}
		harness.WantErr(t, "HandOver", f.Node(slow.node).HandOver(harness.Within(t, 2*time.Second)), context.DeadlineExceeded)
		f.registerOldWorker(0)
		time.Sleep(3 * time.Second)
		if admitsOld() {
			t.Error("the gate admits an old worker while a key is locked")
		}
		release()
		f.Await("an open gate", admitsOld)
	})
}

// A run does not outlast its partition if an old worker has passed the gate.
func TestOldWorker_HoldsGate(t *testing.T) {
	withSlowRun(t, func(t *testing.T, f *fleet, slow *taskRun, _ func()) {
		must(t, errorOf(f.Node(0).Shard(slow.Key).RLock(t.Context(), gateKey, nil)))
		must(t, f.at(0).pool.Resize(t.Context(), 12))
		f.Await("the end of the partition", func() bool { return slow.Unwrap()[0].Check() != nil })
		time.Sleep(time.Millisecond)
		harness.WantErr(t, "Check beside an old worker", slow.Check(), node.ErrLost)
	})
}

// Beside a registered old worker, the partition waits for a slow run, also beyond DrainTimeout.
func TestOldWorker_Registered(t *testing.T) {
	withSlowRun(t, func(t *testing.T, f *fleet, slow *taskRun, release func()) {
		f.registerOldWorker(0)
		must(t, f.at(0).pool.Resize(t.Context(), 12))
		<-slow.Done()
		time.Sleep(20 * time.Second)
		if err := slow.Unwrap()[0].Check(); err != nil {
			t.Errorf("the partition did not wait: %v", err)
		}
		release()
		f.wantAnswer(0, slow.Key, "", "v")
	})
}

// At format 5, a set with PerKey runs on shards, no key can be paused, and a shard waits for a slow run.
func TestOldFormat(t *testing.T) {
	held := &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.MaxFormat = 5 }}
	withCluster(t, 3, held, perKey, func(t *testing.T, f *fleet) {
		release := f.slowStop("key-0")
		f.startAll()
		slow := f.running(f.fill(1)[0])
		harness.WantErr(t, "Pause", f.at(0).set.Pause(t.Context(), slow.Key), errors.ErrUnsupported)
		time.AfterFunc(13*time.Second, func() {
			if err := slow.Unwrap()[0].Check(); err != nil || inPool(slow.Task) {
				t.Errorf("got %v and PerKey %v, want a valid ownership", err, inPool(slow.Task))
			}
			release()
		})
		f.stop(slow.node)
		f.wantAnswer((slow.node+1)%3, slow.Key, "", "v")
	})
}

// Shards reach format 6 one after another. Even the earliest pause outlasts a write of release 0.5.0.
func TestOldFormat_PauseDuringRise(t *testing.T) {
	maxFormat := uint32(5)
	held := &nodetest.Options{Shards: 16, Config: func(_ int, c *node.Config) { c.MaxFormat = maxFormat }}
	withCluster(t, 3, held, "", func(t *testing.T, f *fleet) {
		maxFormat = 0
		for i := range 2 {
			f.Shutdown(i)
			f.Restart(i)
			f.AwaitSettled()
		}
		ctx, n, set := t.Context(), f.Node(0), f.open(0).set
		var pauses sync.WaitGroup
		for i := range 32 {
			key := fmt.Sprint("key-", i)
			must(t, set.Put(ctx, key, "v"))
			pauses.Go(func() { // Stops after the rise.
				for n.ClusterFormat() < 6 && ctx.Err() == nil {
					time.Sleep(5 * time.Millisecond)
				}
				pauseErr := set.Pause(ctx, key)
				name := keyspace.Tasks("tenants") + key
				_, writeErr := n.Shard(key).Txn(ctx, node.Txn{Then: []node.Op{node.PutOp(name, []byte(`"old"`), nil)}})
				record, readErr := n.Shard(key).Get(ctx, name)
				if err := errors.Join(pauseErr, writeErr, readErr); err != nil {
					t.Errorf("key %s: %v", key, err)
				} else if !taskstore.ParseRecord(record.Value).Paused {
					t.Errorf("the old write ended the pause of %s", key)
				}
			})
		}
		f.Shutdown(2)
		for i := range 3 { // Each rise takes a round trip.
			f.Delay(i, (i+1)%3, 20*time.Millisecond, 0)
		}
		f.Restart(2)
		f.Await("the format rises", func() bool { return n.ClusterFormat() >= 6 })
		pauses.Wait()
	})
}

// A request follows its key if the shard moves while the holder waits for the request's body.
func TestOldForwarding_MoveBeforeBody(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.oldForwarding = true
		f.startAll()
		holder, client := f.running(f.fill(1)[0]).node, harness.AddClient(f.Cluster)
		f.open(client)
		f.wantAnswer(client, "key-0", "!", "v!")
		f.Delay(client, holder, 100*time.Millisecond, 0)
		var request sync.WaitGroup
		request.Go(func() { f.wantAnswer(client, "key-0", "!", "v!") })
		time.Sleep(120 * time.Millisecond)
		f.stop(holder)
		request.Wait()
	})
}
