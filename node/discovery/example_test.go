package discovery_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

// A server registers its address, and a client calls it by the name of its service.
func Example() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, r.Host, "served", r.URL.Path)
	}))
	defer server.Close()
	service := discovery.Service{Name: "orders", Addr: server.Listener.Addr().String()}
	go discovery.Register(ctx, n, service, nil) // Stops with the node.

	// The client can run on any node of the cluster. It waits for the first instance.
	orders, err := discovery.Watch(ctx, n, "orders", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer orders.Close()
	for changed := orders.Changed(); len(orders.Instances()) == 0; changed = orders.Changed() {
		<-changed
	}

	client := &http.Client{Transport: discovery.NewTransport(orders, nil)}
	response, err := client.Get("http://orders/recent")
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(os.Stdout, response.Body); err != nil {
		log.Fatal(err)
	}
	// Output: orders served /recent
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
