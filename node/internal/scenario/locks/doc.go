// Package locks tests sessions and what they hold: locks, semaphores, elections, jobs and ephemeral
// records. It also tests the fencing of their holders.
package locks
