//go:build integration

package etcdapi_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
)

// A node that cannot join takes no requests from a client that has a better endpoint. Over HTTP, only
// its liveness probe succeeds.
func TestServer_Listen_BeforeJoining(t *testing.T) {
	n := must(node.Open(t.Context(), node.Config{
		Name: "alone", Dir: t.TempDir(), Bind: "127.0.0.1:0", Bootstrap: 3, Logger: hclog.NewNullLogger(),
		RequestTimeout: time.Second,
	}))
	server := must(etcdapi.Serve(n, "test"))
	t.Cleanup(func() { must(0, errors.Join(server.Close(), n.Close())) })
	alone := "http://" + must(server.Listen("127.0.0.1:0", nil)).String()
	good := "http://" + must(realServer(t).Listen("127.0.0.1:0", nil)).String()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := must(clientv3.New(clientv3.Config{Endpoints: []string{alone, good}}))
	defer client.Close()
	for range 20 {
		r, err := pb.NewClusterClient(client.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{})
		if err != nil || !slices.Equal(r.Members[0].ClientURLs, []string{good}) {
			t.Fatalf("got %v, %v, want the member at %s", r, err, good)
		}
	}
	for _, step := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/health?serializable=true", http.StatusOK},
		{"GET", "/health", http.StatusServiceUnavailable},
		{"GET", "/version", http.StatusServiceUnavailable},
		{"POST", "/v3/cluster/member/list", http.StatusServiceUnavailable},
	} {
		t.Run(step.path, func(t *testing.T) {
			t.Parallel()
			response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(t.Context(), step.method, alone+step.path, nil)))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if response.StatusCode != step.want {
				t.Errorf("got the status %d, want %d", response.StatusCode, step.want)
			}
		})
	}
}
