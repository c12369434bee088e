package verify

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Progress is node.VerifyProgress.
type Progress struct {
	Comparing    bool
	Done, Shards int
	Bytes        int64
}

// Report is node.VerifyReport.
type Report struct {
	Ended                         time.Time
	NodesScrubbed, ShardsCompared int
	Damaged                       []string
	Problems, Skipped             []string
}

// A check is one run over the whole cluster.
type check struct {
	*Service
	onProgress func(Progress)
	progress   Progress
	report     Report
	intact     map[string]bool // by node, whether its scrub has passed
	verdict    verdict
	skipped    map[omission][]int // the shards
}

// An omission is the reason why a node's replica was not compared.
type omission struct{ node, reason string }

// Check scrubs all nodes with replicas and compares the replicas of all shards. It first waits for this
// node's previous check. It fails only if ctx ends.
func (s *Service) Check(ctx context.Context, onProgress func(Progress)) (Report, error) {
	if err := s.coordinating.Lock(ctx); err != nil {
		return Report{}, err
	}
	defer s.coordinating.Unlock()
	began := time.Now()
	c := &check{Service: s, onProgress: onProgress, intact: map[string]bool{}, skipped: map[omission][]int{}}
	c.progress.Shards = len(s.Routers)
	scrubs := c.scrubAll(ctx)
	c.progress.Comparing = true
	for shard := 0; shard < len(s.Routers) && ctx.Err() == nil; shard++ {
		c.compare(ctx, shard)
		c.progress.Done++
	}
	if ctx.Err() != nil {
		return Report{}, syncx.Cause(ctx)
	}
	c.finishReport()
	if err := s.store(ctx, c.report, c.verdict); err != nil {
		c.report.Skipped = append(c.report.Skipped, fmt.Sprintf("the result may not be stored: %v", err))
	}
	syncx.Each(scrubs, func(_ int, j *remoteJob) {
		_, _ = s.ask(ctx, j.node, question{Step: stepReload}) // Each node also reloads at its next tick.
	})
	s.log(c.report, time.Since(began))
	return c.report, nil
}

func (c *check) scrubAll(ctx context.Context) (jobs []*remoteJob) {
	for _, node := range c.Cluster.Nodes() {
		jobs = append(jobs, &remoteJob{node: node, start: question{Step: stepScrub, Job: rand.Text()}})
	}
	end := c.start(ctx, jobs)
	defer end()
	c.await(ctx, jobs)
	for _, j := range jobs {
		c.intact[j.node] = *j.Result == result{}
		if j.Result.Err != "" {
			c.report.Skipped = append(c.report.Skipped, fmt.Sprintf("node %s was not scrubbed and not compared: %s", c.Peers.Label(j.node), j.Result.Err))
			continue
		}
		c.report.NodesScrubbed++
		if j.Result.Damage != "" {
			c.addProblem(j.node, j.Result.Damage)
			c.report.Skipped = append(c.report.Skipped, fmt.Sprintf("node %s was not compared: its files are damaged", c.Peers.Label(j.node)))
		}
	}
	return jobs
}

func (c *check) addProblem(node, text string) {
	if !slices.Contains(c.report.Damaged, node) {
		c.report.Damaged = append(c.report.Damaged, node)
	}
	c.report.Problems = append(c.report.Problems, fmt.Sprintf("node %s: %s", c.Peers.Label(node), text))
}

func (c *check) skip(id replicaID, reason string) {
	key := omission{id.Node, reason}
	if !slices.Contains(c.skipped[key], id.Shard) {
		c.skipped[key] = append(c.skipped[key], id.Shard)
	}
}

func (c *check) finishReport() {
	byNode := map[string][]difference{}
	for _, d := range c.verdict.different {
		byNode[d.Node] = append(byNode[d.Node], d)
	}
	for node, different := range byNode {
		for _, f := range describeDifferences(different) {
			c.addProblem(node, f.String())
		}
	}
	r := &c.report
	for o, shards := range c.skipped {
		r.Skipped = append(r.Skipped, fmt.Sprintf("node %s was not compared in %s: %s", c.Peers.Label(o.node), listShards(shards), o.reason))
	}
	slices.Sort(r.Damaged)
	slices.Sort(r.Problems)
	slices.Sort(r.Skipped)
	r.Ended = c.Runtime.Env.Date()
}

func (s *Service) log(r Report, took time.Duration) {
	if len(r.Problems) > 0 {
		s.Runtime.Log.Error("verification found damage", "problems", r.Problems, "skipped", r.Skipped, "took", took)
		return
	}
	s.Runtime.Log.Info("verification found no damage", "nodes", r.NodesScrubbed, "shards", r.ShardsCompared, "skipped", r.Skipped, "took", took)
}
