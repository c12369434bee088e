package main

import (
	"context"
	"crypto/tls"

	"google.golang.org/grpc"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// newGRPCServer returns a server with default options and one unary method, which echoes its request.
func newGRPCServer(config *tls.Config) *grpc.Server {
	s := grpc.NewServer(grpc.Creds(grpccredentials.NewTLS(config)))
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "Bench", Methods: []grpc.MethodDesc{{
		MethodName: "Echo",
		Handler: func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			message := &wrapperspb.BytesValue{}
			return message, decode(message)
		},
	}}}, nil)
	return s
}

// dialGRPC connects to the gRPC server of the process that owns the key.
func (c *child) dialGRPC(ctx context.Context, key string) (*grpc.ClientConn, error) {
	addr, err := method("grpc address").Call(ctx, c.node, key, nil)
	if err != nil {
		return nil, err
	}
	return grpc.NewClient("passthrough:///"+string(addr), grpc.WithNoProxy(), grpc.WithTransportCredentials(grpccredentials.NewTLS(c.tls)))
}

func sendGRPC(conn *grpc.ClientConn) sender {
	return func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		reply := &wrapperspb.BytesValue{}
		err := conn.Invoke(ctx, "/Bench/Echo", wrapperspb.Bytes(body), reply)
		return reply.GetValue(), err
	}
}
