package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
)

// A childConfig describes a node.
type childConfig struct {
	Index, Nodes int
	Dir          string
	Secret       []byte
	Pause        time.Duration
}

// An order makes a child open its node, write for a while, or wait for the given number of writes of
// each node.
type order struct {
	Open  *childConfig
	Write time.Duration
	Await []int
}

// A report answers an order. Its times are Unix nanoseconds.
type report struct {
	Wrote []int64   // when this node made each write
	Saw   [][]int64 // by node, when each of its writes was visible in both values here
}

// A child is one node. Each write adds 1 to the node's key in a counter, and a new element to a set.
type child struct {
	childConfig
	counter *crdt.Counter
	set     *crdt.Set
	wrote   []int64

	mu  sync.Mutex // guards saw
	saw [][]int64
}

func (c *child) obey(o order) (report, error) {
	if o.Open != nil {
		c.childConfig = *o.Open
		if err := c.open(); err != nil {
			return report{}, err
		}
		go c.watch() // Stops with the process.
	}
	err := errors.Join(c.write(o.Write), c.await(o.Await))
	c.mu.Lock()
	defer c.mu.Unlock()
	return report{c.wrote, slices.Clone(c.saw)}, err
}

func (c *child) open() error {
	if err := configure("link set lo up\nlink set cable up\naddr add " + hostOf(c.Index) + "/24 dev cable"); err != nil {
		return err
	}
	config := node.Config{Name: strconv.Itoa(c.Index), Dir: c.Dir, Secret: c.Secret, Bind: hostOf(c.Index) + ":7400", Join: []string{hostOf(0) + ":7400"}}
	config.NoReplicas = c.Index >= 3
	if !config.NoReplicas {
		config.Bootstrap, config.Shards = 3, 1
	}
	n, err := node.Open(context.Background(), config)
	if err != nil {
		return err
	}
	c.saw = make([][]int64, c.Nodes)
	c.counter, err = crdt.NewCounter(n, "bench", time.Hour, nil)
	if err == nil {
		c.set, err = crdt.NewSet(n, "bench", time.Hour, nil)
	}
	return err
}

func element(writer, write int) string { return strconv.Itoa(writer) + "/" + strconv.Itoa(write) }

func (c *child) write(d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(rand.N(2*c.Pause), time.Until(end))) {
		x := element(c.Index, len(c.wrote))
		c.wrote = append(c.wrote, time.Now().UnixNano())
		if err := errors.Join(c.counter.Add(strconv.Itoa(c.Index), 1), c.set.Add(x)); err != nil {
			return err
		}
	}
	return nil
}

// watch records when each write becomes visible.
func (c *child) watch() {
	for c.set.Err() == nil {
		counterChanged, setChanged := c.counter.Changed(), c.set.Changed()
		c.mu.Lock()
		for i := range c.saw {
			for c.counter.Value(strconv.Itoa(i)) > int64(len(c.saw[i])) && c.set.Contains(element(i, len(c.saw[i]))) {
				c.saw[i] = append(c.saw[i], time.Now().UnixNano())
			}
		}
		c.mu.Unlock()
		select {
		case <-counterChanged:
		case <-setChanged:
		}
	}
}

// await waits until exactly the given writes are visible.
func (c *child) await(writes []int) error {
	seen := func(i int) int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.saw[i])
	}
	deadline := time.Now().Add(time.Minute)
	for i, want := range writes {
		for seen(i) < want && time.Now().Before(deadline) {
			time.Sleep(50 * time.Millisecond)
		}
		if sum := c.counter.Value(strconv.Itoa(i)); seen(i) != want || sum != int64(want) {
			return fmt.Errorf("node %d wrote %d times, but %d writes arrived and the sum is %d", i, want, seen(i), sum)
		}
	}
	return nil
}
