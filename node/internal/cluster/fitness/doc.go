// Package fitness judges whether this node is fit for work, and gossips the verdict.
//
// Each node judges only itself, so a sick node's view of its peers makes none of them unfit. A node
// records how long it was paused, how long its disk and its peers took to answer, and when its
// leases expired. It is unfit if such a symptom lasts and most of a few peers are clearly better.
// Crash loops are the exception: only the peers remember a node's earlier processes.
//
// Package work supplies one more reason: the user's work fails here, and succeeds on the peers.
// Damage that package verify has found is a reason too, whatever the state of the peers.
//
// A node contacts its peers only while it suspects trouble, so a healthy cluster sends nothing.
//
// The verdict only advises placement. No lease or session depends on it.
package fitness
