// Package locks tests locks, semaphores, elections and jobs, and the fencing of their holders.
package locks
