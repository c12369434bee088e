//go:build integration

package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// No request makes a node panic or fail. Each gets a member's header, so that it reaches the handler.
func FuzzRequest(f *testing.F) {
	n, err := node.Open(f.Context(), harness.RealConfig(f.TempDir()))
	if err != nil {
		f.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(f.Context()); err != nil {
		f.Fatal(err)
	}
	socket, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	if err != nil {
		f.Fatal(err)
	}
	defer socket.Close()
	client := rpc.NewClient(socket, nil)
	defer client.Close()

	// The header is field 1 of every request.
	member := &wire.Header{Cluster: n.Status().Cluster, From: uuid.NewString(), Version: 1, Incarnation: 1, Nonce: 1}
	header, _ := (&wire.ClusterRequest{Header: member}).MarshalVT()
	for method := range uint8(10) {
		f.Add(method, []byte{})
		f.Add(method, []byte{0x10, 1, 0x32, 0}) // shard 1, and an empty field 6
	}
	f.Fuzz(func(t *testing.T, method uint8, fields []byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // ends long polls
		defer cancel()
		client.Call(ctx, n.Addr(), uint16(method), append(header[:len(header):len(header)], fields...))
		if err := n.Healthy(); err != nil {
			t.Fatalf("method %d with %x: %v", method, fields, err)
		}
	})
}
