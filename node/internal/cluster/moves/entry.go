package moves

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// A Cause says why a hold ended or a task restarted. The values are stored, and the admin API shows them.
type Cause string

// The causes of a change of holder.
const (
	Crash        Cause = "crash"
	LeaseExpired Cause = "lease_expired"
	Shutdown     Cause = "shutdown"
	Drain        Cause = "drain"
	Balance      Cause = "balance"
	Unfit        Cause = "unfit"
	Split        Cause = "split"  // the pool was doubled, and the partition stayed on its node
	Placed       Cause = "placed" // the partition had no worker
	Unknown      Cause = "unknown"
)

// The causes of a restart.
const (
	Failed    Cause = "failed"
	Changed   Cause = "changed"
	Requested Cause = "requested"
)

// A Kind says what the entries of a Subject describe. The values are stored.
type Kind string

// The kinds of subjects.
const (
	KindShard     Kind = "shard"
	KindPartition Kind = "partition"
	KindKey       Kind = "key"
	// Restarts and failures are separate kinds, so that a restart does not replace the last error.
	KindRestart Kind = "restart"
	KindFailure Kind = "failure"
)

// A Subject is something that has a history.
type Subject struct {
	Kind Kind
	Name string // of the pool or the set
	Key  string
}

// Shard returns the subject for the owners of a shard.
func Shard(id int) Subject { return Subject{Kind: KindShard, Key: strconv.Itoa(id)} }

// Partition returns the subject for the holders of a partition, at one size of its pool.
func Partition(pool string, index, size int) Subject {
	return Subject{KindPartition, pool, fmt.Sprintf("%d/%d", index, size)}
}

// Key returns the subject for the holders of a key of a set with PerKey.
func Key(set, key string) Subject { return Subject{KindKey, set, key} }

// Restart returns the subject for the restarts of a task that are no failures.
func Restart(set, key string) Subject { return Subject{KindRestart, set, key} }

// Failure returns the subject for the failures of a task.
func Failure(set, key string) Subject { return Subject{KindFailure, set, key} }

// lineage returns the subject, followed by the partitions from which it may have been split.
func (s Subject) lineage() []Subject {
	all := []Subject{s}
	if s.Kind != KindPartition {
		return all
	}
	var index, size int
	_, _ = fmt.Sscanf(s.Key, "%d/%d", &index, &size) // A bad key has no ancestors.
	for size > 0 && size%2 == 0 {
		size /= 2
		all = append(all, Partition(s.Name, index%size, size))
	}
	return all
}

// A Node is a node as it was known at the time of an entry.
type Node struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
}

// Label returns the node's name, or else its UUID.
func (n Node) Label() string { return cmp.Or(n.Name, n.ID) }

// Details are the parts of an Entry that many entries have in common.
type Details struct {
	From      Node   `json:"from,omitzero"`
	To        Node   `json:"to,omitzero"` // zero if a partition was left without a worker
	Cause     Cause  `json:"cause,omitempty"`
	Error     string `json:"error,omitempty"`
	Corrected bool   `json:"corrected,omitempty"` // the entry replaces an earlier entry with its token
}

// An Entry is a change of holder, or a restart of a task on the node To.
type Entry struct {
	Subject Subject `json:"-"`
	// Token is that of the hold or run. It orders a subject's entries, whatever the nodes' clocks say.
	Token fsm.Token `json:"token"`
	At    time.Time `json:"at"`
	Details
}
