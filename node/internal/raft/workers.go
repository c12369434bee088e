package raft

import (
	"path/filepath"

	raftvfs "github.com/lni/vfs"
)

// stepWorkers is the number of goroutines that step replicas and save their entries, for a new
// directory. All shards share one write-ahead log, and each worker batches what has arrived into one
// write and one message per node, so fewer workers are faster. But a sync that a worker waits for
// stalls all its shards, even idle ones. With a single worker, each hanging sync would cost the node
// all its shards.
const stepWorkers = 2

// stepWorkersOf returns the number of step workers for dir. Dragonboat records the number at the
// first start and rejects any other, and older directories have four.
func stepWorkersOf(fs raftvfs.FS, dir string) uint64 {
	s, err := readFlag(fs, filepath.Join(dir, flagFile))
	if err != nil || s.StepWorkerCount == 0 { // no file: prepareDir has rejected a damaged one
		return stepWorkers
	}
	return s.StepWorkerCount
}
