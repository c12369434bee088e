package node

import "github.com/oarlock/oarlock/node/internal/cluster/fitness/work"

// StopReportingWork makes a node give no reports about its runs.
func StopReportingWork(n *Node) { n.topics.byName.Delete(work.Topic) }
