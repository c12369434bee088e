package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// Handler returns an HTTP handler for health probes and operators:
//
//	/livez     200, or 503 if the node has failed or was removed
//	/readyz    200 if the node belongs to a cluster and its replicas have caught up
//	/startupz  200 once this node has caught up, and the cluster can spare the next node
//	/status    Status as JSON, with Stats under "stats" and durations in nanoseconds
//
// A probe that fails responds with 503 and the reason. The handler has no access control, so it
// hides keys and the errors of your functions. It names nodes and their addresses, so serve it only
// where your own operators and probes can reach it.
//
// # Liveness and readiness
//
// /readyz fails from the start of [Node.HandOver] or [Node.Shutdown]. A node with [Config.Ephemeral]
// that joins a cluster is first ready when an old node may stop: after 35 s, and once all replicas are
// in place. If another new node has just failed, that takes about two minutes. While a shard is stopped,
// new nodes with empty directories wait until its last copy is on two nodes.
//
// A lost quorum never fails /livez, and /readyz does not check whether shards have owners. A node
// whose binary is too old for the cluster's format gets no replicas and is not ready. A drained
// node, or one with [Config.NoReplicas], is not ready while it sees no node that stores replicas.
//
// A replica that is moved to a ready node does not make the node unready. A replica that has had no
// leader for 10 s does not keep the node from being ready, unless its shard's owner answers or gossip
// shows a quorum of other nodes. Without that rule, processes that are started one after another
// would wait forever.
//
// A node is not ready once a replica has been [ReplicaHealth.Lagging] for 10 s, unless the followers of
// its own shards lag too.
//
// No node is ready before the cluster has been bootstrapped. On Kubernetes, set
// podManagementPolicy: Parallel on the StatefulSet, and publishNotReadyAddresses on the Service
// that [Config.Join] names. Otherwise the first pod waits forever for pods that are never started.
//
// # Rollouts
//
// /readyz and /startupz wait until one run of each task set, of each pool and of [Node.Own] has lasted
// about 10 s or returned nil, so that the rollout of a broken release halts. They do not wait if the
// process has had no such work and is due none, if no peer has working runs, or if all ready peers have
// its [Config.Release]. The wait ends after 30 s with a quorum but no ready peer. Once a probe has
// passed, failing work never fails it again. See [Config.IgnoreFailingWork].
//
// In these cases a broken release passes the probes, although its failing work later moves to its peers:
//
//   - The runs fail after more than 10 s, but within a minute.
//   - Some of the new process's keys work, or the process has no keys yet.
//   - A loop's Do is broken, its rounds are over an hour apart, and the process gets only shards whose
//     round has finished.
//   - A setting has changed, but Config.Release has not.
//   - No other process has been ready for 30 s.
//   - The program calls Run or Own more than 2 s after its set-up.
//
// If no other process has working runs, as when a task set is new or has one key, the release passes the
// probes and also keeps its work.
//
// A request to /startupz blocks for up to 10 s. It waits until every shard has an owner that all
// running voters follow or, after the node has run for 5 min, until any shard has an owner.
//
// On a node that started with an empty directory, it also waits until no replica remains to be
// rebuilt or moved. That condition applies for at most an hour or twice [Config.ReplaceAfter],
// whichever is longer. Once it has been met it is not checked again, unless [Config.Ephemeral] is
// set.
func (n *Node) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { writeProbeResult(w, n.Healthy()) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) { writeProbeResult(w, n.checkReady(r.Context())) })
	mux.HandleFunc("GET /startupz", func(w http.ResponseWriter, r *http.Request) { writeProbeResult(w, n.CheckStartup(r.Context())) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		b, err := json.MarshalIndent(newStatusBody(n.Status(), n.Stats()), "", "  ")
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(append(b, '\n')) // An error means that the client is gone.
	})
	return mux
}

// statusBody is the answer to /status. It repeats tokens and log indexes as strings, because
// JavaScript rounds numbers above 2^53.
type statusBody struct {
	Status
	Shards   []shardBody      `json:"shards"`
	Restored *restorationBody `json:"restored,omitempty"`
	Stats    Stats            `json:"stats"`
}

type shardBody struct {
	ShardStatus
	TokenStr   Token  `json:"token_str,omitempty,string"`
	AppliedStr uint64 `json:"applied_str,omitempty,string"`
}

type restorationBody struct {
	Restoration
	BaseStr Token `json:"base_str,string"`
}

func newStatusBody(status Status, stats Stats) statusBody {
	status.Err = base.Redact(status.Err)
	status.Problems = base.RedactAll(status.Problems)
	for i, seed := range status.SeedErrors {
		status.SeedErrors[i].Err = base.Redact(seed.Err)
	}
	body := statusBody{Status: status, Stats: stats}
	for _, s := range status.Shards {
		body.Shards = append(body.Shards, shardBody{s, s.Token, s.Applied})
	}
	if r := status.Restored; r != nil {
		body.Restored = &restorationBody{*r, r.Base}
	}
	return body
}

func writeProbeResult(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = fmt.Fprintln(w, base.Redact(err.Error()))
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// checkReady is the /readyz probe.
func (n *Node) checkReady(ctx context.Context) error {
	if err := n.checkServing(ctx); err != nil {
		n.net.fitness.Work.NoteUnready()
		return err
	}
	return n.net.fitness.Work.CheckGate(ctx, work.Ready)
}

// checkServing is the part of /readyz that does not depend on the user's work.
func (n *Node) checkServing(ctx context.Context) error {
	if n.stopping() && n.rt.Ctx.Err() == nil {
		return errors.New("the node is shutting down")
	}
	if err := n.caughtUp(ctx); err != nil {
		return err
	}
	for _, local := range n.cluster.Load().shards.Locals {
		if local.Excluded() {
			return fmt.Errorf("the replica of shard %d reaches no leader, although a quorum of other nodes is running", local.ID)
		}
	}
	if err := n.lag.Check(); err != nil {
		return err
	}
	return n.checkNewcomer(ctx)
}

// caughtUp returns nil once the node belongs to a cluster and every local replica has caught up
// since it was opened.
func (n *Node) caughtUp(ctx context.Context) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return err
	}
	defer end()
	cl := n.cluster.Load()
	if cl == nil {
		return n.withProblems(errors.New("the node does not belong to a cluster yet"))
	}
	// Isolation makes only a node without replicas unready. A node with replicas stays ready, because
	// a rollout may start its peers only after this probe passes.
	if (n.cfg.NoReplicas || cl.reconciler.Drained()) && n.isolated() {
		return n.withProblems(errors.New("the node has no replicas and reaches no node that has any"))
	}
	if cl.Outdated() {
		return topology.ErrOutdated
	}
	ctx, cancel := context.WithTimeout(ctx, n.rt.Allow(n.rt.Timing().Election))
	defer cancel()
	var wg sync.WaitGroup
	errs := make([]error, len(cl.parts))
	for i, g := range cl.parts {
		if rep := g.local.Replica(); rep != nil && rep.CatchingUp() {
			// The goroutine stops within an election timeout.
			wg.Go(func() { errs[i] = g.router.CaughtUp(ctx, rep) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}
