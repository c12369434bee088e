//go:build integration && unix

package process_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

// keeperFrom gives a keeper the revision at which its watch starts.
const keeperFrom = "OARLOCK_TEST_KEEPER_FROM"

// keeperKeys is how many keys all keepers write to.
const keeperKeys = 5

// A keeper is a node with replicas that writes, reads and watches the same few records as the other
// keepers, and prints the results. Times count from the machine's boot. An operation began no
// earlier than its first time and ended no later than its second.
type keeper struct {
	name string
	s    *node.Shard

	mu sync.Mutex // guards its stdout
}

// beKeeper prints "open UUID address". It then prints "write key revision value begun over" for
// each acknowledged write, and a line of the same form for each read, where the revision may be 0.
// It prints "event key revision value" for each change, "owns" when it becomes the shard's owner,
// and "fault" for each violation. Every value is written once.
func beKeeper(ctx context.Context, name string) error {
	n, err := openInCrew(ctx, node.Config{Name: name, Shards: 1})
	if err != nil {
		return err
	}
	if err := n.Ready(ctx); err != nil {
		return errors.Join(n.Close(), ended(ctx, err))
	}
	var from node.Revision
	if _, err := fmt.Sscan(os.Getenv(keeperFrom), &from); err != nil {
		return err
	}
	k := &keeper{name: name, s: n.ShardAt(1)}
	var wg sync.WaitGroup
	for _, run := range []func(context.Context){k.write, k.read, func(ctx context.Context) { k.watch(ctx, from) }} {
		wg.Go(func() { run(ctx) }) // stops with ctx
	}
	wg.Wait()
	return n.Close()
}

// ended returns nil if the end of ctx explains the error.
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// say prints a line unbuffered and atomically, so a killed process leaves no partial line.
func (k *keeper) say(args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	fmt.Println(args...)
}

func (k *keeper) write(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		key, value := fmt.Sprint("k", i%keeperKeys), fmt.Sprintf("%s.%d", k.name, i)
		begun := sinceBoot()
		rev, err := k.s.Put(ctx, key, []byte(value), nil)
		if err == nil {
			k.say("write", key, rev, value, int64(begun), int64(sinceBoot()))
		}
		k.rest(ctx, err)
	}
}

func (k *keeper) read(ctx context.Context) {
	owned := false
	for i := 0; ctx.Err() == nil; i++ {
		_, owns := k.s.Owned()
		if owns && !owned {
			k.say("owns")
		}
		owned = owns
		key := fmt.Sprint("k", i%keeperKeys)
		begun := sinceBoot()
		r, err := k.s.Get(ctx, key)
		if errors.Is(err, node.ErrNotFound) {
			r, err = node.Record{Value: []byte("-")}, nil
		}
		if err == nil {
			k.say("read", key, r.Mod, string(r.Value), int64(begun), int64(sinceBoot()))
		}
		k.rest(ctx, err)
	}
}

// rest pauses between two operations, and reports an error that kills and pauses do not explain.
func (k *keeper) rest(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) {
		k.say("fault", fmt.Sprintf("%q", err))
	}
	select {
	case <-time.After(5 * time.Millisecond):
	case <-ctx.Done():
	}
}

func (k *keeper) watch(ctx context.Context, from node.Revision) {
	for e, err := range k.s.Watch(ctx, "k", &node.WatchOptions{From: from}) {
		if err == nil {
			k.say("event", e.Record.Key, e.Revision, string(e.Record.Value))
		} else if ctx.Err() == nil {
			k.say("fault", fmt.Sprintf("%q", err))
		}
	}
}
