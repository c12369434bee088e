// Package hold decides, by the local clock alone, whether this process may still trust something
// that it holds: an ownership, a session or a grant.
//
// A Hold is trusted only while its lease is valid, and lost is final. Check asks no other node.
// ExpiryTimer fires shortly before the lease ends, so the holder learns of the loss before the
// cluster can grant the same thing to another holder.
package hold
