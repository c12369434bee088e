// Package taskstore reads and changes the records of a task set. It runs no task and nothing in the
// background, so the admin API uses it as well as package task. Package keyspace lists the records.
//
// Every change also writes the set's marker in the key's shard. A node that has applied the marker's
// revision has therefore seen all changes. The marker's value names the key to restart, if any. The
// next change overwrites that name, so a restart also has its own record for nodes that lag behind.
//
// A pause is stored twice. The pause record decides, and is a condition of every write. The task's own
// record repeats the pause as a prefix of its value. One watch thus sees all changes in order. Package
// fsm keeps the prefix in a transaction without a condition, so every change of a task must have one.
//
// A wake-up is no change in this sense. It writes only its own record, so requests never wait for wake-ups.
package taskstore
