//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/pool"
)

// settleTime lets a new cluster balance its shards and partitions.
const settleTime = 5 * time.Second

type oarlock struct {
	n     *node.Node
	kind  *entity.Kind[counter]
	add   *entity.Operation[int64, int] // the request is the alarm's Unix time in milliseconds, if positive
	get   *entity.Operation[struct{}, int]
	pay   *entity.Operation[string, int]
	lists atomic.Int64

	stopServing context.CancelFunc
	serving     sync.WaitGroup
}

func (o *oarlock) open(ctx context.Context, s settings, index int) (err error) {
	name := fmt.Sprint("oarlock-", index)
	config := node.Config{
		Name: name, Dir: filepath.Join(s.Dir, name), NoReplicas: index >= s.Replicas,
		Bind: fmt.Sprint("127.0.0.1:", s.Port+index), Join: []string{fmt.Sprint("127.0.0.1:", s.Port)},
	}
	if !config.NoReplicas {
		config.Bootstrap, config.Replicas, config.Shards = s.Replicas, s.Replicas, s.Shards
	}
	o.n, err = node.Open(ctx, config)
	if err != nil {
		return err
	}
	if err := o.define(ctx, s.Partitions); err != nil {
		return err
	}
	if config.NoReplicas {
		o.n.AddObserver(node.Observer{Call: o.countLists})
	}
	if config.NoReplicas || s.Workers == 0 {
		o.restartServing(ctx)
	}
	time.Sleep(settleTime)
	if s.Profile == "" || index > 0 {
		return nil
	}
	f, err := os.Create(s.Profile)
	if err != nil {
		return err
	}
	return pprof.StartCPUProfile(f)
}

func (o *oarlock) define(ctx context.Context, partitions int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var options entity.Options
	if partitions > 0 {
		options.Pool, err = pool.Open(ctx, o.n, "counters", partitions)
		if err != nil {
			return err
		}
	}
	o.kind, err = entity.Open[counter](ctx, o.n, "counters", &options)
	if err != nil {
		return err
	}
	o.add = entity.Define(o.kind, "add", func(_ context.Context, e *entity.Entity[counter], alarm int64) (int, error) {
		e.State.Count++
		if alarm > 0 {
			e.SetAlarm(time.UnixMilli(alarm))
		}
		return e.State.Count, nil
	})
	o.get = entity.Define(o.kind, "get", func(_ context.Context, e *entity.Entity[counter], _ struct{}) (int, error) {
		return e.State.Count, nil
	})
	credit := entity.Define(o.kind, "credit", func(_ context.Context, e *entity.Entity[counter], amount int) (int, error) {
		e.State.Count += amount
		return e.State.Count, nil
	})
	o.pay = entity.Define(o.kind, "pay", func(ctx context.Context, e *entity.Entity[counter], payee string) (int, error) {
		e.State.Count--
		return e.State.Count, credit.Send(ctx, payee, 2)
	})
	o.kind.OnAlarm(func(_ context.Context, e *entity.Entity[counter]) error {
		e.State.Count++
		return nil
	})
	return nil
}

// restartServing drops all entities from memory, and takes the keys over again.
func (o *oarlock) restartServing(ctx context.Context) {
	if o.stopServing != nil {
		o.stopServing()
		o.serving.Wait()
	}
	ctx, o.stopServing = context.WithCancel(ctx)
	o.serving.Go(func() { _ = o.kind.Serve(ctx) }) // Stops with ctx. If it fails, so do the calls.
}

func (o *oarlock) countLists(_ context.Context, c node.Call) func(node.Outcome, error) {
	if c.Op == "list" {
		o.lists.Add(1)
	}
	return nil
}

func (o *oarlock) increment(ctx context.Context, q *request, _ int, key string) error {
	if q.Transfer {
		_, err := o.pay.Call(ctx, key, keyOf(rand.IntN(q.Keys)))
		return err
	}
	_, err := o.add.Call(ctx, key, max(q.Alarm.UnixMilli(), 0))
	return err
}

func (o *oarlock) read(ctx context.Context, key string) (int, error) {
	return o.get.Call(ctx, key, struct{}{})
}

func (o *oarlock) stats(ctx context.Context) (reply, error) {
	s, err := entity.StatsOf(ctx, o.n, o.kind.Name())
	return reply{Alarms: int(s.Alarms.OK), Active: s.Active, Lists: int(o.lists.Load())}, err
}

func (o *oarlock) awaitDelivery(ctx context.Context) error {
	for ; ; time.Sleep(2 * time.Millisecond) {
		if s, err := entity.StatsOf(ctx, o.n, o.kind.Name()); err != nil || s.Backlog == 0 {
			return err
		}
	}
}

// listKeys counts the keys, and samples the growth of the heap meanwhile.
func (o *oarlock) listKeys(ctx context.Context) (r reply, _ error) {
	before := liveHeap()
	for _, err := range o.kind.Keys(ctx, "") {
		if err != nil {
			return r, err
		}
		r.Sum++
		if r.Sum%50_000 == 1 {
			r.HeapMiB = max(r.HeapMiB, liveHeap()-before)
		}
	}
	return r, nil
}
