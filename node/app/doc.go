// Package app runs a node inside a service. It opens the node, serves HTTP, and shuts down in an order
// that lets requests finish.
//
// # An existing program
//
// A program that has its own main function calls [Open] with its HTTP server, and then [Service.Run]. It
// keeps its flags, signals, logger, router and listeners. [AddFlags] adds the node's settings to its flags.
//
// # A new program
//
// A program passes [Main] a function that registers its handlers and starts its work. The program
// then has the flags and environment variables of oarlock serve, and these:
//
//	--http HOST:PORT      where App.Mux is served (default 127.0.0.1:8080)
//	--shutdown-delay 5s   how long the load balancer needs to notice a shutdown
//	--drain-timeout 10s   how long requests may take when their work moves
//	--dev                 run a cluster of one node, with no other setting
//
// The probes, the metrics, the admin API and the dashboard are served at --listen. The metrics include
// those of Prometheus's default registry. "PROGRAM oarlock ..." runs the oarlock command.
//
// Requests that another node forwards arrive on the cluster port, so the cluster's secret protects them.
//
// # Shutdown
//
// SIGTERM, SIGHUP, Ctrl-C or an error of [App.Go] begins these steps. They share
// --shutdown-timeout, whose default grows with --drain-timeout, and the last step has a reserve. A
// second SIGTERM or Ctrl-C ends the process at once. [Service.Run] takes the same steps when its
// context ends.
//
//  1. /readyz fails, and responses ask clients to close their connections. The server accepts
//     requests for --shutdown-delay.
//  2. Meanwhile, the node hands its work over. It still serves calls, and forwards requests.
//     Calls that the hand-over ends, such as Lead and a pool's Own, return only after the delay.
//  3. WebSockets and the event streams of GET requests end, and other requests finish.
//  4. The context of the [SetupFunc] and of [App.Go] ends, and the functions of Go return.
//  5. The node shuts down.
//
// With --dev, the node does not wait for a replacement to take its last copies. Neither does a service that
// stops because of its own error, since its process manager acts only after the exit.
//
// # Crashes
//
// A node names the key whose function has crashed the process, and pauses that key after its second crash
// within a day. docs/deploying.md has the steps. Each node counts its own crashes, and a pause begins when
// the node gets the key. For Own and pools, the key is the shard or partition.
//
// The keys of a batch that has crashed run one by one, and the batch's crash counts for the key that then
// crashes alone. An entity's alarm, messages and calls are paused separately, and a paused call fails with
// node.ErrOverloaded.
//
// The node finds the key in Go's crash report. Loops, tasks, Sync, entities, schedules, pools, Own and Lead
// run under the pprof labels oarlock.kind and oarlock.name, beside the labels of your context. The name is
// empty for Lead, because an election's name may contain a key. This package adds the label oarlock.encrypted_key,
// which differs for each call, and whose secret stays in the data directory. It also adds tracebacklabels=1 to
// GODEBUG, so that the report has the labels.
//
// To turn both off, set tracebacklabels=0 in GODEBUG or go.mod. A crash then names no key. Only GODEBUG works if the
// build also has x509sslcertoverrideplatform=0. Go 1.27 and later give both settings to every module for Go 1.26, and a
// program cannot tell those defaults from a choice.
//
// A goroutine keeps the labels of the call that has started it, and its crash blames that key. So start the
// goroutines that serve all keys in your set-up function.
package app
