package node

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// This file explains a refusal to callers whose release is too old for base.MinFormat. Those releases hide
// the error of an RPC and report a missing owner, so the reason must travel in replies that they show.

// describeCluster returns the cluster's plan. An old caller stops if the plan's format is too new, but the
// plan of a migrated cluster still has the format of its bootstrap. Replicas replay their logs from that
// format, so a changed plan must reach no node that could pass it on.
func (n *Node) describeCluster(h *wire.Header) *wire.ClusterReply {
	reply := n.bootstrap.Describe()
	if reply.GetPlan() == nil || reply.GetPlan().GetFormat() >= base.MinFormat || !n.hasMinFormat() {
		return reply
	}
	reply.Plan = proto.CloneOf(reply.GetPlan())
	switch {
	case h.GetFrom() == "": // A guest's release is unknown. A guest stores nothing, and no node asks it for the plan.
		reply.Plan.Format = base.MinFormat
	case n.isTooOld(h): // Release 0.10.0 with a low MaxFormat looks the same, and would adopt base.MinFormat.
		reply.Plan.Format = base.MinFormat + 1
	}
	return reply
}

// explainRefusal takes the error of a request to an owner. If an old caller opens a session, as its first
// write or lock does, the error becomes a result that names the cause. Other operations keep their error,
// because an earlier attempt may have been applied.
func (n *Node) explainRefusal(r rpc.Request, err error) ([]byte, error) {
	var q wire.OwnerRequest
	if q.UnmarshalVT(r.Body) != nil || !n.hasMinFormat() || !n.isTooOld(q.GetHeader()) {
		return nil, err
	}
	n.rt.Log.Warn("refused a node whose release is too old: upgrade that node", "peer", n.peers.Label(q.GetHeader().GetFrom()))
	if q.GetOp().GetOpenSession() == nil {
		return nil, err
	}
	reason := fmt.Sprintf("the cluster is at format version %d, which this node does not support: run the newer binary", base.MinFormat)
	result := &fsmpb.Result{Status: fsmpb.Result_INVALID, Reason: reason}
	return (&wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Result{Result: result}}).MarshalVT()
}

func (n *Node) isTooOld(h *wire.Header) bool {
	return n.peers.CheckFormats([]string{h.GetFrom()}) != nil
}

// hasMinFormat reports whether the cluster has left the old formats. Otherwise this node is the one that
// does not fit, and must not disturb its peers before it stops.
func (n *Node) hasMinFormat() bool { return n.dir.FormatInUse() >= base.MinFormat }
