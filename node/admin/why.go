package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/pool"
)

// maxHolderChanges is how many changes a KeyHistory has at most.
const maxHolderChanges = 20

// A KeyHistory says where a key runs, and why it has moved. Times are by the clock of the node concerned.
type KeyHistory struct {
	Key       Text   `json:"key"`
	Shard     int    `json:"shard"`
	Set       string `json:"set,omitempty"`
	PerKey    bool   `json:"per_key,omitempty"`
	Pool      string `json:"pool,omitempty"`
	Partition *int   `json:"partition,omitempty"`
	State     string `json:"state,omitempty"`  // of a task; see Task.State
	Holder    string `json:"holder,omitempty"` // a node's name
	// Since is when the key came to Holder. It is zero if the holder does not say.
	Since time.Time `json:"since,omitzero"`
	// Changes has the last 20 changes of holder within seven days, newest first.
	Changes []HolderChange `json:"changes"`
	// LastRestart and LastError describe a task, also on its former holders.
	LastRestart *TaskRestart `json:"last_restart,omitempty"`
	LastError   *TaskRestart `json:"last_error,omitempty"`
	// Incomplete says why something may be missing, such as a system shard without a quorum.
	Incomplete string `json:"incomplete,omitempty"`
}

// A HolderChange is a move of a key. From and To are names of nodes. They are equal if a node has regained
// the key, and one is empty if a partition had no worker.
type HolderChange struct {
	Time time.Time `json:"time"`
	From string    `json:"from"`
	To   string    `json:"to"`
	// Cause is "crash", "lease_expired", "shutdown", "drain", "balance", "unfit" or "unknown". In a pool it
	// can also be "split" or "placed". Later releases may add causes.
	Cause string `json:"cause"`
	Text  string `json:"text"` // explains the cause to people; may change
}

// A TaskRestart is the end of a run after which the task starts again.
type TaskRestart struct {
	Time  time.Time `json:"time"`
	Node  string    `json:"node"`
	Cause string    `json:"cause"`           // "failed", "changed" for a new value, or "requested"
	Error Text      `json:"error,omitempty"` // the first 512 bytes
}

// A WhyQuery selects a key. Without Set and Pool, the key stands for its shard.
type WhyQuery struct {
	Key  string
	Set  string // selects the key's task in this set
	Pool string // selects the key's partition in this pool
}

// Why returns a key's holder and its last changes. It returns [node.ErrNotFound] if there is no such set,
// task or pool.
func (c *Client) Why(ctx context.Context, q WhyQuery) (KeyHistory, error) {
	query := url.Values{"key": {q.Key}}
	if q.Set != "" {
		query.Set("set", q.Set)
	}
	if q.Pool != "" {
		query.Set("pool", q.Pool)
	}
	return get[KeyHistory](ctx, c, "why", query)
}

// An inquiry collects a KeyHistory.
type inquiry struct {
	KeyHistory
	c       *call
	subject moves.Subject
	holder  string    // a UUID
	added   time.Time // when the task was added to its set; zero if that is not known
}

func (c *call) why() (KeyHistory, error) {
	key, set, poolName := c.required("key"), c.query.Get("set"), c.query.Get("pool")
	if set != "" && poolName != "" {
		c.reject("pool", "give either a set or a pool")
	}
	if c.err != nil {
		return KeyHistory{}, c.err
	}
	q := &inquiry{c: c, KeyHistory: KeyHistory{Key: Text(key), Shard: c.node.Shard(key).ID(), Set: set, Pool: poolName}}
	if q.Shard == 0 {
		return KeyHistory{}, errNoCluster
	}
	if set != "" {
		if err := q.readTask(key); err != nil {
			return KeyHistory{}, err
		}
	}
	if err := q.findHolder(key); err != nil {
		return KeyHistory{}, err
	}
	q.readHistory(key)
	return q.KeyHistory, nil
}

// note records the first reason why the result is incomplete.
func (q *inquiry) note(what string, err error) {
	if err != nil && q.Incomplete == "" {
		q.Incomplete = what + ": " + errorOf(err).Message
	}
}

// readTask finds the task's placement and state. The history does not need the key's shard.
func (q *inquiry) readTask(key string) error {
	if err := taskstore.CheckKey(key); err != nil {
		return err
	}
	set, err := q.c.readTaskSet(q.Set)
	if err != nil {
		return err
	}
	q.Pool, q.PerKey = set.Pool, set.PerKey
	ctx, cancel := context.WithTimeout(q.c.ctx(), 2*q.c.patience())
	defer cancel()
	task, err := q.c.readTask(ctx, set, key)
	if err == nil && !task.Exists() && !set.OnDemand {
		return fmt.Errorf("task %s of set %s: %w", quote(key), quote(set.Name), taskstore.ErrNoKey)
	}
	q.note("the task's shard did not answer", err)
	q.State = cmp.Or(task.State, taskUnknown)
	if e := task.LastError; e != nil {
		q.LastError = &TaskRestart{Time: e.Time, Node: task.Holder, Cause: string(moves.Failed), Error: e.Text}
	}
	if !set.OnDemand {
		q.added = creationTime(ctx, q.c.node.Shard(key), keyspace.Tasks(set.Name)+key)
	}
	return nil
}

// creationTime returns when a record was created, or zero if the shard's history does not say.
func creationTime(ctx context.Context, s *node.Shard, key string) time.Time {
	for e, err := range s.History(ctx, key) {
		if err == nil && e.Revision == e.Record.Create {
			return e.At.Truncate(time.Millisecond).UTC()
		}
	}
	return time.Time{}
}

// findHolder finds the shard, partition or key whose history applies, and its holder.
func (q *inquiry) findHolder(key string) error {
	if q.Pool != "" {
		return q.findPartition(key)
	}
	ctx, cancel := context.WithTimeout(q.c.ctx(), q.c.patience())
	defer cancel()
	if q.PerKey {
		a, err := taskstore.New(q.c.node, q.Set).Assignment(ctx, key)
		q.note("the set's plan is unavailable", err)
		q.subject, q.holder = moves.Key(q.Set, key), a.Holder
		return nil
	}
	owner, _, err := q.c.node.Owner(ctx, q.Shard)
	q.note("the key's shard did not answer", err)
	q.subject, q.holder = moves.Shard(q.Shard), owner.ID
	return nil
}

func (q *inquiry) findPartition(key string) error {
	plan, err := pool.Describe(q.c.ctx(), q.c.node, q.Pool)
	if errors.Is(err, node.ErrNotFound) && q.Set != "" { // An imported set has no pool until the service starts.
		return nil
	}
	if err != nil {
		return err
	}
	a := plan.For(key)
	if slices.Contains(plan.Unavailable, a.Shard) {
		q.note("the partition's shard did not answer", node.ErrNoQuorum)
	}
	q.Partition = &a.Partition
	q.subject, q.holder = moves.Partition(q.Pool, a.Partition, len(plan.Partitions)), a.Holder
	return nil
}

func (q *inquiry) readHistory(key string) {
	recorder := bridge.Of(q.c.node).Moves
	restart, failure := moves.Restart(q.Set, key), moves.Failure(q.Set, key)
	// Nodes are asked first, because they forget a restart once it is stored.
	var recent moves.Entries
	if q.holder != "" {
		var err error
		recent, err = recorder.Recent(q.c.ctx(), q.holder, q.subject, restart, failure)
		q.note("the holder did not answer", err)
	}
	current := recent.Latest(q.subject)
	if former, _ := bridge.Of(q.c.node).Gossip.Member(current.From.ID); former.State == node.MemberAlive {
		more, _ := recorder.Recent(q.c.ctx(), former.ID, q.subject, restart, failure) // The node may just have died.
		recent = append(recent, more...)
	}
	ctx, cancel := context.WithTimeout(q.c.ctx(), 2*q.c.patience())
	defer cancel()
	stored, err := recorder.Stored(ctx, q.subject, restart, failure)
	q.note("the system shard, which has the history, did not answer", err)

	oldest := later(recorder.ShownFrom(), q.added)
	entries := slices.DeleteFunc(slices.Concat(recent, stored), func(e moves.Entry) bool { return e.At.Before(oldest) })
	q.Holder = q.c.workerLabels(pool.Plan{})(q.holder)
	if !current.At.IsZero() {
		q.Since = later(current.At, q.added)
	}
	q.Changes = holderChanges(entries.Changes(q.subject))
	q.LastRestart = cmp.Or(taskRestartOf(entries.Latest(restart, failure)), q.LastError)
	q.LastError = cmp.Or(q.LastError, taskRestartOf(entries.Latest(failure)))
}

func holderChanges(entries []moves.Entry) []HolderChange {
	changes := []HolderChange{}
	for _, e := range entries[:min(len(entries), maxHolderChanges)] {
		from := e.From.Label()
		changes = append(changes, HolderChange{Time: e.At, From: from, To: e.To.Label(), Cause: string(e.Cause), Text: describeCause(e.Cause, from)})
	}
	return changes
}

func taskRestartOf(e moves.Entry) *TaskRestart {
	if e.Cause == "" {
		return nil
	}
	return &TaskRestart{Time: e.At, Node: e.To.Label(), Cause: string(e.Cause), Error: Text(e.Error)}
}

// describeCause returns a clause that says why a node lost its hold.
func describeCause(cause moves.Cause, from string) string {
	from = Printable(from)
	switch cause {
	case moves.Crash:
		return from + " crashed"
	case moves.LeaseExpired:
		return "the lease of " + from + " expired"
	case moves.Shutdown:
		return from + " handed over at its shutdown"
	case moves.Drain:
		return from + " handed over in a drain"
	case moves.Balance:
		return from + " handed over for balance"
	case moves.Unfit:
		return from + " handed over because it was unfit"
	case moves.Split:
		return "the pool was doubled"
	case moves.Placed:
		return "the partition had no worker"
	default:
		return "the cause is " + Printable(string(cause))
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
