package node

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/upgrade"
)

// UpgradeStatus describes an upgrade that can still be rolled back. Each cluster format after 6 waits
// until all nodes with replicas have supported it for 72 hours, or for [Node.FinishUpgrade].
//
// The wait begins again after a rollback, a restore or a recovery of the system shard. The format does not
// rise while a node with replicas is down. A new cluster starts at the newest format. A new node whose binary
// or [Config.MaxFormat] is too old for the cluster gets no replicas, and fails /readyz. To test an upgrade,
// use Cluster.Binary and Options.UpgradeWait of package nodetest.
type UpgradeStatus struct {
	// Format is the next format that waits. It is zero if no format waits.
	Format uint32
	// Remaining is the running time that is left of the wait. Any start of an older binary begins the
	// wait again.
	Remaining time.Duration
	// Obstacles names the nodes that prevent the raise even after the wait, because they run an older
	// binary, have [Config.MaxFormat] or do not answer. The texts are for people and may change.
	Obstacles []string
}

// UpgradeStatus asks the owner of the system shard for how long a rollback remains possible. Its errors
// are those of [Shard.Get].
func (n *Node) UpgradeStatus(ctx context.Context) (UpgradeStatus, error) {
	status, err := n.upgradeStatus(ctx)
	if err != nil {
		return UpgradeStatus{}, fmt.Errorf("read the status of the upgrade: %w", err)
	}
	return UpgradeStatus(status), nil
}

func (n *Node) upgradeStatus(ctx context.Context) (upgrade.Status, error) {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return upgrade.Status{}, err
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return upgrade.Status{}, err
	}
	return cl.upgrade.Status(ctx)
}

// FinishUpgrade ends the wait that [UpgradeStatus] describes. It raises the cluster to the newest format
// that all nodes with replicas accept, and returns once every shard has that format. Older binaries
// cannot run after that. If there is no newer format, FinishUpgrade does nothing.
//
// It returns [ErrConflict] and changes nothing if a node with replicas prevents the raise, because that
// node runs an older binary, has [Config.MaxFormat] or does not answer. After [ErrUnknown], the format
// may have risen. Other errors are those of [Shard.Put]. The call is safe to repeat.
func (n *Node) FinishUpgrade(ctx context.Context) error {
	if err := n.finishUpgrade(ctx); err != nil {
		return fmt.Errorf("finish the upgrade: %w", err)
	}
	return nil
}

func (n *Node) finishUpgrade(ctx context.Context) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return err
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	format, err := cl.upgrade.Finish(ctx)
	if err != nil {
		return err
	}
	// The system shard has risen, so no later error may claim that nothing was done.
	for _, g := range cl.parts[1:] {
		if g.handle.awaitFormat(ctx, format) != nil {
			return base.ContextError(ctx, fmt.Sprintf("wait for shard %d to follow the system shard to format %d", g.local.ID, format), true)
		}
	}
	for n.ClusterFormat() < min(format, n.dir.OfferedFormat(n.rt)) {
		if !syncx.Sleep(ctx, base.MaxPause) {
			return base.ContextError(ctx, fmt.Sprintf("wait for this node to learn of format %d", format), true)
		}
	}
	return nil
}

// answerUpgradeTopics must precede the first request, because peers take a node that lacks these topics
// for an older binary.
func (n *Node) answerUpgradeTopics() error {
	_, err := n.Answer(upgrade.ReportTopic, func(context.Context, string, []byte) ([]byte, error) {
		return upgrade.EncodeReport(n.rt, n.dir)
	})
	if err != nil {
		return err
	}
	_, err = n.Answer(upgrade.Topic, func(ctx context.Context, _ string, question []byte) ([]byte, error) {
		return n.cluster.Load().upgrade.Answer(ctx, question) // Only a member of a cluster gets questions.
	})
	return err
}
