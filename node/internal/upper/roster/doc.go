// Package roster manages a node's membership in a group of workers that follow a stored plan. A pool
// is such a group, and so is a task set with PerKey.
//
// Each worker keeps a registration under a session of its own, and campaigns for the planner under
// that session. The registration and the leadership of a failed worker thus end together. A worker
// that leaves says so in its registration, and stays registered until it has released its work.
//
// The caller defines the records, watches them, and supplies the planner. Registrations and plans are
// advice. Only the locks of the work keep two workers apart.
package roster
