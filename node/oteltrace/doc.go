// Package oteltrace reports the work of a node as OpenTelemetry spans. It is a module of its own, so
// that oarlock does not depend on OpenTelemetry.
//
// Call [Enable] on every node, and wrap the router in otelhttp as usual:
//
//	oteltrace.Enable(n, nil)
//	srv.Handler = otelhttp.NewHandler(router, "billing")
//
// A forwarded request, a call to a key's owner and a call to an entity then stay in the caller's
// trace. The starts and stops of tasks are traces of their own. The calls that oarlock makes in the
// background have no spans. The calls of your callbacks and of etcd's API do.
//
// # Spans
//
// The names of all attributes begin with "oarlock.", and every span has oarlock.node.
//
//   - "oarlock forward" covers a request that cannot run at once where it arrived, until its response
//     ends or its key moves to that node. Its attributes are shard, outcome, holder, and wait, which
//     is the seconds until the request was sent to the holder.
//   - "oarlock call METHOD" covers a call on the caller, with shard and outcome. For an entity, the
//     method is entity/KIND.
//   - "oarlock handle METHOD" covers the handler of that call, with shard.
//   - "oarlock get", "oarlock lock" and so on cover one request to a shard, with shard and outcome. A
//     lock's span covers the wait, and not the time for which the lock is held.
//   - "oarlock task start" covers a run's wait for its token and its turn, and "oarlock task stop"
//     the time from the beginning of a stop until the run has ended. Both have task.set, token and
//     cause.
//
// A span is an error if the cluster failed to serve the request, or if a task or the handler of a
// method or an entity failed. Answers such as not_found and held are not errors, and neither is the
// status of an HTTP response.
//
// # Tasks
//
// No span covers a run, which may last for weeks, so start your own span for each batch of work.
// Otherwise each of the task's calls is a separate trace. The trace of a request to a task can have
// an "oarlock get", which reads the state of the set.
//
// The cause of a start is one of these:
//
//   - assigned: the key is new on this node, or was changed, restarted or resumed.
//   - request: a request started a task on demand.
//   - wake: a wake-up started a task on demand.
//   - retry: the previous run on this node failed or lost its lock.
//
// The cause of a stop is one of these:
//
//   - changed, deleted, paused, restarted, idle: see the error of that name in package task.
//   - failed: the task returned an error or panicked.
//   - handover, lost: the key moves as planned, or the node has lost it.
//   - stopped: the context of Run ended, or the node closed.
//
// # Where a trace ends
//
// An entity's alarms and messages run later, and do not continue the trace that caused them.
//
// The holder of a forwarded request sees the relay's traceparent in place of the client's. If
// otelhttp treats a request as coming from a public endpoint, it starts a new trace on the holder
// too, with a link to the relay's span.
package oteltrace
