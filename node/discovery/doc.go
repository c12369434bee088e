// Package discovery lets the processes of a cluster register services and find each other.
//
// A server calls [Register], which lists it while it is healthy. A client calls [Watch] for a live
// [List] of a service's instances, and then uses [List.Pick] or [NewTransport] to spread its calls.
// Processes outside the cluster, such as Prometheus, ask [Handler] over HTTP. [Unhealthy] says why
// an instance is not listed.
//
// # Guarantees
//
// A registration is an ephemeral record under a session of its own. An instance that dies or is
// partitioned from the quorum is delisted when that session expires: after its TTL, or after a
// failover of the shard if that takes longer. Only a quorum can delist an instance. Without one a
// List keeps its last contents, and Handler answers 503.
//
// A list is a hint. It may name an instance that died a moment ago, so it gives no mutual
// exclusion. Use a lock or an election for that.
//
// An instance that is partitioned from the quorum is delisted even if clients can reach it, and
// registers again when the partition heals. If it does so before its old session expires, it is never
// missing from the list.
//
// # Registering
//
//	service := discovery.Service{Name: "orders", Addr: ":8080"}
//	options := &discovery.RegisterOptions{Check: discovery.HTTPCheck("http://127.0.0.1:8080/health", nil)}
//	a.Go(func(ctx context.Context) error { return discovery.Register(ctx, a.Node, service, options) })
//
// Checks run in the registering process. The dashboard shows their errors, so keep secrets out of
// them. Raise [RegisterOptions.Linger] for clients that poll.
//
// To change the tags or the weight, start a second Register for the same address, and cancel the
// first once the second is listed. Clients see one instance, which the newer registration describes.
//
// # Calling
//
//	list, err := discovery.Watch(ctx, n, "orders", nil)
//	client := &http.Client{Transport: discovery.NewTransport(list, nil), Timeout: 10 * time.Second}
//	resp, err := client.Get("http://orders/orders/42")
//
// Set a timeout, because a request on an open connection to a machine that has vanished waits for it.
// For HTTPS, pass your own http.Transport. Certificates are checked against the instance's address
// unless you set TLSClientConfig.ServerName. Calls stay in the caller's zone while it has a reachable
// instance, however busy that zone is.
//
// # Storage
//
// The records of a service are in the shard n.Shard(name), under the key prefix
// "oarlock/discovery/". Do not write or delete keys with that prefix.
package discovery
