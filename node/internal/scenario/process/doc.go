// Package process tests real processes that are killed, stopped by signals and replaced. The test
// binary starts copies of itself as those processes.
package process
