// Package feed supplies watches with a shard's changes, and wakes them when a key under their
// prefix changes.
//
// A watch is a cursor over the history, and revisions are the same on all replicas, so any replica
// can serve it. A replica that lags answers that there is nothing yet, never something old. The
// feed prefers the local replica, and polls a remote one while there is none or it is out of sync.
// Wake-ups carry no data, so a slow watch holds up nothing.
//
// The feed sees each changed key once, and remembers the revisions of the last changes under each
// prefix. A watch reads only those, so a backlog of other keys costs it nothing.
//
// Many watches of one prefix form a group. A group reads and decodes each change once, and all
// groups of a node share a fixed part of its processors. Under load the watches fall behind, while
// writes and renewals keep their pace.
package feed
