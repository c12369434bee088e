//go:build integration

package main

import (
	"bytes"
	"context"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/pool"
)

// slowPool moves a partition whose callback drains slowly. It then doubles the pool while a third
// worker is idle, so that a half starts on another node than its whole.
func slowPool(v *virtualCluster) {
	const name = "slow"
	open := func(i, size int) *pool.Pool {
		p, err := pool.Open(v.t.Context(), v.c.Node(i), name, size)
		v.must(err)
		v.t.Cleanup(func() { p.Close() })
		return p
	}
	awaitPartition := func(i, size int) {
		v.c.Await("a partition on the new worker", func() bool {
			for index := range size {
				if v.log.Holder(history.PartitionName(name, index, size)) == i {
					return true
				}
			}
			return false
		})
	}
	for _, i := range []int{1, 0, 2} {
		c, p := v.client(i), open(i, 2)
		v.tasks.Go(func() { // stops with the test
			p.Own(v.t.Context(), nil, func(held context.Context, part *pool.Partition) error {
				drainSlowly(held, c, history.PartitionName(name, part.Index(), part.Of()), part)
				return nil
			})
		})
		awaitPartition(1, 2)
		time.Sleep(2 * time.Second)
	}
	awaitPartition(0, 2)
	open(0, 4)
	awaitPartition(2, 4)
	time.Sleep(time.Second) // until every whole has recorded its end
}

// lateCron lets a partitioned attempt finish while its successor runs. A shutdown then interrupts
// the successor.
func lateCron(v *virtualCluster) {
	ctx := v.t.Context()
	started, finish := make(chan int), []chan error{make(chan error), make(chan error), make(chan error)}
	for i := range finish {
		c := v.client(i)
		v.tasks.Go(func() { // stops with the test
			c.Cron(ctx, false, func(context.Context) error {
				for announce := started; ; announce = nil {
					select {
					case announce <- i:
					case err := <-finish[i]:
						return err
					case <-ctx.Done():
						return ctx.Err()
					}
				}
			})
		})
	}
	nextAttempt := func() (i int) {
		select {
		case i = <-started:
		case <-time.After(time.Minute):
			v.t.Fatal("no attempt has started")
		}
		return i
	}
	late := nextAttempt()
	v.c.Isolate(late)
	successor := nextAttempt()
	v.c.Heal()
	finish[late] <- nil
	time.Sleep(3 * time.Second)

	v.Shutdown(successor)
	time.Sleep(time.Second)
	finish[successor] <- context.Canceled
	finish[nextAttempt()] <- nil
	nextAttempt()
}

// restores loses the cluster twice, and restores the same backup each time. That backup knows
// neither the last tokens and revisions of the original cluster, nor those of the first restore.
func restores(v *virtualCluster) {
	useTokens := func() {
		for i := range v.members {
			l := v.lock(i)
			v.write(i, l)
			v.must(l.Unlock(v.t.Context()))
		}
	}
	useTokens()
	var backup bytes.Buffer
	_, err := v.c.Node(1).Backup(v.t.Context(), &backup, nil)
	v.must(err)
	useTokens()
	v.compareReplicas()
	for range 2 {
		v.restore(backup.Bytes())
		useTokens()
	}
	v.compareReplicas()
}

// compareReplicas verifies the cluster until every shard has replicas to compare.
func (v *virtualCluster) compareReplicas() {
	v.c.Await("a comparison of all shards", func() bool {
		time.Sleep(time.Second)
		return v.members[0].client.Verify(v.t.Context()) == v.shards+1
	})
}

// restore replaces the whole cluster.
func (v *virtualCluster) restore(backup []byte) {
	for i := range v.members {
		v.Kill(i)
		v.c.Wipe(i)
	}
	v.c.Restore(0, bytes.NewReader(backup))
	for i := range v.members {
		v.must(v.Start(i))
	}
	v.c.AwaitReady()
}
