package node

import "github.com/oarlock/oarlock/node/internal/bridge"

// Feature packages reach the node's parts through package bridge.
func init() {
	bridge.Of = func(x bridge.Node) bridge.Parts {
		n := x.(*Node)
		return bridge.Parts{Runtime: n.rt, Pace: n.net.pace}
	}
}
