package admin_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

// A node serves the API, and a client may do only what its token permits.
func Example() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	if _, err := n.Shard("mode").Put(ctx, "mode", []byte("normal"), nil); err != nil {
		log.Fatal(err)
	}

	token := rand.Text()
	server := httptest.NewServer(admin.Handler(n, &admin.Options{
		Authorize: admin.BearerTokens(map[string]admin.Access{
			token: {User: "support", Permissions: []admin.Permission{admin.PermRead}},
		}),
	}))
	defer server.Close()

	client := &admin.Client{URL: server.URL, Token: token}
	record, err := client.Get(ctx, admin.Where{}, "mode")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(record.Key, "is", record.Value)

	_, err = client.Delete(ctx, admin.Where{}, "mode")
	fmt.Println("deleting is forbidden:", errors.Is(err, admin.ErrForbidden))
	// Output:
	// mode is normal
	// deleting is forbidden: true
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
