// Package grpcresolver resolves gRPC targets from the live lists of package discovery. It is a
// module of its own, so that oarlock does not depend on gRPC.
//
//	conn, err := grpc.NewClient("oarlock:///orders?tag=version=2",
//		grpc.WithResolvers(grpcresolver.NewBuilder(n)),
//		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
//		grpc.WithTransportCredentials(creds))
//
// The target names a service and, optionally, tags that its instances must have. Without a quorum
// the connection keeps its last addresses, also across gRPC's idle timeout. If there has never
// been a list, calls fail after 10 s unless they use grpc.WaitForReady.
//
// gRPC's load balancing policy chooses among the instances, so weights and zones have no effect.
// Set a policy as shown above: gRPC's default sends every call to one instance.
package grpcresolver
