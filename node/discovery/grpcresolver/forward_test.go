package grpcresolver_test

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// echoStream returns each message, and reports their number in its status.
func echoStream(_ any, stream grpc.ServerStream) error {
	for count := 0; ; count++ {
		var m wrapperspb.StringValue
		if err := stream.RecvMsg(&m); err != nil {
			return status.Errorf(codes.Aborted, "%d and %v", count, err)
		}
		if err := stream.SendMsg(&m); err != nil {
			return err
		}
	}
}

// serveForwarded serves a gRPC server through Forward, to the clients of l and to other nodes.
func serveForwarded(t *testing.T, n *node.Node, l net.Listener, rpc *grpc.Server) {
	server := &http.Server{Handler: n.Forward(func(*http.Request) string { return "k" }, nil, rpc), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	n.ConfigureServer(server)
	go server.Serve(l)
	go server.Serve(n.ForwardListener())
	t.Cleanup(func() { server.Close() })
}

// Unary and streaming calls work through a node that only relays them. The test is in this module
// because the main module must not depend on gRPC.
func TestForward_GRPC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, web := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1}), &nodetest.Web{}
		holder := grpc.NewServer(grpc.UnknownServiceHandler(echoStream))
		grpc_health_v1.RegisterHealthServer(holder, health.NewServer())
		serveForwarded(t, c.Node(0), web.Listen("holder:80"), holder)
		serveForwarded(t, c.Node(1), web.Listen("relay:80"), grpc.NewServer())
		conn := dial(t, web, c.Node(1), "passthrough:///relay:80")

		for service, want := range map[string]codes.Code{"": codes.OK, "other": codes.NotFound} {
			_, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: service})
			if status.Code(err) != want {
				t.Errorf("check %q: got %v, want %v", service, err, want)
			}
		}
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Echo")
		if err != nil {
			t.Fatal(err)
		}
		var got wrapperspb.StringValue
		for _, want := range []string{"a", strings.Repeat("b", 1<<20), "c"} {
			if err := errors.Join(stream.SendMsg(wrapperspb.String(want)), stream.RecvMsg(&got)); err != nil || got.GetValue() != want {
				t.Fatalf("got %.9q, %v, want %.9q", got.GetValue(), err, want)
			}
		}
		stream.CloseSend()
		if err := stream.RecvMsg(&got); status.Convert(err).Message() != "3 and EOF" {
			t.Errorf("got %v, want the handler's status", err)
		}
	})
}
