package node

import "github.com/oarlock/oarlock/node/internal/cluster/fitness/work"

// StopReportingWork makes a node answer questions about its runs as release 0.6.0 does.
func StopReportingWork(n *Node) { n.topics.byName.Delete(work.Topic) }
