package wire

import "slices"

// Follows reports whether the owner has no complaint about the node's voter. It is true for a node
// without a voter. It stays true for a few seconds after a node has stopped, so callers also consult
// gossip.
func (x *Identity) Follows(node string) bool { return !slices.Contains(x.GetLagging(), node) }
