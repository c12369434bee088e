// Package peer calls other nodes by UUID, reports what gossip knows about them, and detects a
// second process with this node's identity.
//
// Gossip only advises: it supplies addresses and suspicion, and never grants or ends anything.
// NotDone tells a call that certainly was not executed from one that may have been. A process that
// any peer rejects as a duplicate fails its node.
package peer
