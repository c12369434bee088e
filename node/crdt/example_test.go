package crdt_test

import (
	"context"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
)

// Every node counts its own requests, and reads the cluster's sum over the last hour.
func ExampleCounter() {
	n, stop := openNode(context.Background())
	defer stop()

	requests, err := crdt.NewCounter(n, "requests", time.Hour, nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, customer := range []string{"acme", "globex", "acme"} {
		if err := requests.Add(customer, 1); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(requests.Value("acme"), maps.Collect(requests.All()))
	// Output: 2 map[acme:2 globex:1]
}

// An address stays blocked for an hour after its last Add, unless a node removes it.
func ExampleSet() {
	n, stop := openNode(context.Background())
	defer stop()

	blocked, err := crdt.NewSet(n, "blocked", time.Hour, nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, addr := range []string{"192.0.2.1", "192.0.2.2"} {
		if err := blocked.Add(addr); err != nil {
			log.Fatal(err)
		}
	}
	if err := blocked.Remove("192.0.2.1"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(blocked.Contains("192.0.2.1"), slices.Collect(blocked.All()))
	// Output: false [192.0.2.2]
}

// openNode starts a cluster of one node for an example.
func openNode(ctx context.Context) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "oarlock")
	if err != nil {
		log.Fatal(err)
	}
	n, err = node.Open(ctx, node.Config{Name: "app-1", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, Replicas: 1})
	if err == nil {
		err = n.Ready(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		_ = n.Close()
		_ = os.RemoveAll(dir)
	}
}
