package node

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/cluster/verify"
)

// VerifyOptions configures [Node.Verify]. A nil pointer selects the defaults.
type VerifyOptions struct {
	// Progress, if set, is called about once a second and for each shard, on the goroutine that called
	// Verify. It must return soon, and must not close the node.
	Progress func(VerifyProgress)
}

// VerifyProgress says how far [Node.Verify] has come.
type VerifyProgress struct {
	// Comparing is false while the nodes scrub their files.
	Comparing bool `json:"comparing"`
	// Done of Shards shards have had their turn. Both numbers include the system shard.
	Done   int `json:"done"`
	Shards int `json:"shards"`
	// Bytes is about how much all nodes together have read.
	Bytes int64 `json:"bytes"`
}

// A VerifyReport is the result of [Node.Verify]. Its texts are for people and may change.
type VerifyReport struct {
	Ended         time.Time `json:"ended"`
	NodesScrubbed int       `json:"nodes_scrubbed"`
	// ShardsCompared counts the shards of which at least two replicas were compared, including the
	// system shard.
	ShardsCompared int `json:"shards_compared"`
	// Damaged lists the UUIDs of the nodes with damaged files or with a replica that differs. If no
	// majority of a shard agrees, it lists all compared nodes of that shard. Problems has the details.
	Damaged  []string `json:"damaged,omitempty"`
	Problems []string `json:"problems,omitempty"`
	// Skipped says what could not be checked, such as a replica that lags or is absent.
	Skipped []string `json:"skipped,omitempty"`
}

// Verify looks for damage in the whole cluster now, as the cluster does daily. Each node with replicas
// verifies the checksums of its tables. The replicas of each shard then compare their states at one log
// index. Verify repairs nothing. A finding makes [Node.Health] degraded and its node [UnfitDamage], so
// that node hands its shards over. Backups and new replicas are copied from other nodes if possible. A node
// with damaged files rebuilds itself at its next start; see [Open].
//
// Nodes read at most 32 MiB/s, so Verify may block for minutes, and has no default deadline. Damage is
// not an error: Verify fails only if ctx ends or with [ErrClosed].
func (n *Node) Verify(ctx context.Context, o *VerifyOptions) (VerifyReport, error) {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return VerifyReport{}, fmt.Errorf("verify: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return VerifyReport{}, fmt.Errorf("verify: %w", err)
	}
	report, err := cl.verify.Check(base.InBackground(ctx), func(p verify.Progress) {
		if o != nil && o.Progress != nil {
			o.Progress(VerifyProgress(p))
		}
	})
	if err != nil {
		return VerifyReport{}, fmt.Errorf("verify: %w", err)
	}
	return VerifyReport(report), nil
}

// LastVerified returns when the cluster's last daily check or [Node.Verify] ended, whatever it found. It
// returns the zero time if there was none. A check that had to skip every shard does not count. Its
// errors are those of [Shard.Get].
func (n *Node) LastVerified(ctx context.Context) (time.Time, error) {
	ended, err := verify.LastCheck(ctx, systemStore{n})
	if err != nil {
		return time.Time{}, fmt.Errorf("read the time of the last verification: %w", err)
	}
	return ended, nil
}

func (n *Node) newVerifier(cl *cluster) *verify.Service {
	return verify.New(verify.Config{
		Runtime: n.rt, Peers: n.peers, Cluster: cl.Cluster, Dir: n.dir, Disk: n.store, Routers: cl.routers.Routers,
		Records: systemStore{n}, Ask: n.Ask, Changed: &n.rt.Findings.Changed, Daily: !n.cfg.NoDailyVerify,
	})
}

func (n *Node) answerVerify(ctx context.Context, _ string, question []byte) ([]byte, error) {
	return n.cluster.Load().verify.Answer(base.InBackground(ctx), question) // Only a member of a cluster gets questions.
}

// damage implements bridge.Damage.
func (n *Node) damage() (files, replicas int) {
	if cl := n.cluster.Load(); cl != nil {
		return cl.verify.Damage()
	}
	return 0, 0
}
