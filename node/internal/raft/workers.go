package raft

import (
	"path/filepath"

	raftvfs "github.com/lni/vfs"
)

// stepWorkers is how many goroutines step the replicas of a new directory and save their entries. All shards have one write-ahead log, and each worker makes one write and
// one message to each node of what has come during its last sync: so fewer are faster. But a sync that hangs holds up all shards of its worker, also those in which nothing is written, and
// with a single one each such sync would cost a node all that it owns.
const stepWorkers = 2

// stepWorkersOf is that number for dir. dragonboat records it at the first start and refuses another; it used to be four.
func stepWorkersOf(fs raftvfs.FS, dir string) uint64 {
	s, err := readFlag(fs, filepath.Join(dir, flagFile))
	if err != nil || s.StepWorkerCount == 0 { // there is none: prepareDir has refused one that is damaged
		return stepWorkers
	}
	return s.StepWorkerCount
}
