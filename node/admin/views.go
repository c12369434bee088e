package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

const (
	numberedCells  = 65 // a grid with more shards has small cells without numbers
	overviewEvents = 8
	overviewMoves  = 6
)

type overview struct {
	Up, Nodes int // of the nodes that are part of the cluster
	Dense     bool
	Rows      []gridRow
	Ownerless []int
	Moves     moveTable
	Events    []Event
	Pools     Pools
	Tasks     taskOverview
	Graphs    []graph
}

// A memberRow is a Member whose counts can leave out the system shard, as Status.Shards does.
type memberRow struct {
	Member
	StoresSystemShard bool
}

// UserReplicas counts the member's replicas without that of the system shard.
func (m memberRow) UserReplicas() int {
	if m.StoresSystemShard {
		return m.Replicas - 1
	}
	return m.Replicas
}

func memberRowsOf(h node.Health) (rows []memberRow) {
	for _, m := range currentMembers(h) {
		rows = append(rows, memberRow{m, len(h.Shards) > 0 && hasReplicaOn(h.Shards[0], m.ID)})
	}
	return rows
}

func (c *call) memberRows() ([]memberRow, error) {
	h, err := c.clusterHealth()
	return memberRowsOf(h), err
}

// A gridRow shows the part that one node has in each shard.
type gridRow struct {
	memberRow
	Cells []string // by shard: owner, a replica's role, down, or empty
}

type moveTable struct {
	Moves   []Move
	More    int // moves that are not shown
	Unknown bool
}

func (c *call) overview() (overview, error) {
	h, err := c.clusterHealth()
	if err != nil {
		return overview{}, err
	}
	var o overview
	var reading sync.WaitGroup // Its goroutines stop at the timeouts of their reads.
	reading.Go(func() { o.Moves = c.moveTable(h, overviewMoves) })
	reading.Go(func() { o.Tasks = c.overviewTasks(h) })
	o.Pools = c.overviewPools(h)
	reading.Wait()
	h, err = c.clusterHealth() // The grid must agree with the verdict, which is newer after slow reads.
	if err != nil {
		return overview{}, err
	}
	o.placeShards(h)
	if c.activity != nil {
		o.Graphs = c.activity.graphs(time.Now(), c.node.Timeline())
	}
	o.Events, err = c.events()
	o.Events = o.Events[:min(len(o.Events), overviewEvents)]
	return o, err
}

// placeShards counts the nodes and fills the grid.
func (o *overview) placeShards(h node.Health) {
	o.Dense = len(h.Shards) > numberedCells
	o.Ownerless = ownerlessShards(h)
	cells := map[string][]string{}
	for _, m := range memberRowsOf(h) {
		if m.Up {
			o.Up++
		}
		if m.Up || m.Replicas > 0 {
			o.Nodes++
		}
		if m.Replicas > 0 || m.Up && !m.NoReplicas {
			cells[m.ID] = make([]string, len(h.Shards))
			o.Rows = append(o.Rows, gridRow{m, cells[m.ID]})
		}
	}
	for _, s := range h.Shards {
		for _, r := range s.Replicas {
			switch row := cells[r.Node]; {
			case row == nil:
			case r.Node == s.Owner:
				row[s.Shard] = "owner"
			case !r.Up:
				row[s.Shard] = "down"
			default:
				row[s.Shard] = string(r.Role)
			}
		}
	}
}

// overviewPools does not wait for shards without an owner, because the overview matters most then.
func (c *call) overviewPools(h node.Health) Pools {
	if !c.access.Has(PermRead) {
		return Pools{}
	}
	if h.Verdict == node.VerdictUnavailable {
		return Pools{Incomplete: "some shards have no owner"}
	}
	all, err := c.pools()
	if err != nil {
		all.Incomplete = errorOf(err).Message
	}
	return all
}

func (c *call) moveTable(h node.Health, limit int) moveTable {
	if !hasSystemOwner(h) {
		return moveTable{Unknown: true}
	}
	ctx, cancel := context.WithTimeout(c.ctx(), c.allow(systemPatience))
	defer cancel()
	moves, err := c.planWithin(ctx)
	return moveTable{Moves: moves[:min(len(moves), limit)], More: max(0, len(moves)-limit), Unknown: err != nil}
}

type shardTable struct {
	Shards []Shard
	Moves  moveTable
}

// shardTable lists the shards with the worst first.
func (c *call) shardTable() (shardTable, error) {
	h, err := c.clusterHealth()
	if err != nil {
		return shardTable{}, err
	}
	severity := func(s Shard) int {
		switch {
		case s.Owner == "":
			return 2
		case slices.ContainsFunc(s.Replicas, func(r Replica) bool { return !r.Up }):
			return 1
		}
		return 0
	}
	shards := c.shardsOf(h)
	slices.SortStableFunc(shards, func(a, b Shard) int { return severity(b) - severity(a) })
	return shardTable{shards, c.moveTable(h, len(shards))}, nil
}

type lockTables struct {
	Page[Lock]
	Summary *LockSummary // only on the first page of the unfiltered listing
	Library int          // locks in Summary that the listing leaves out
}

func (c *call) lockTables() (lockTables, error) {
	page, err := c.listLocks(reserved(c.query.Get("prefix") + "/"))
	if err != nil || slices.ContainsFunc(strings.Fields(whereParams+"prefix cursor waiting"), c.query.Has) {
		return lockTables{Page: page}, err
	}
	summary, err := c.summarizeLocks()
	if err != nil {
		return lockTables{}, err
	}
	return lockTables{page, &summary, summary.Locks - summary.Service.Locks}, nil
}

type jobTables struct {
	Page[Job]
	Held     []HeldJob // the first of them
	MoreHeld int
}

func (c *call) jobTables() (jobTables, error) {
	page, err := c.jobs()
	if err != nil {
		return jobTables{}, err
	}
	held, err := c.heldJobs()
	return jobTables{page, held[:min(len(held), defaultLimit)], max(0, len(held)-defaultLimit)}, err
}

type serviceTables struct {
	Services   []Service
	Unhealthy  []discovery.UnhealthyInstance
	Incomplete string
}

func (c *call) serviceTables() (serviceTables, error) {
	services, err := c.services()
	if err != nil {
		return serviceTables{}, err
	}
	unhealthy, err := c.unhealthyInstances()
	return serviceTables{services, unhealthy.Items, unhealthy.Incomplete}, err
}

type recordView struct {
	Record
	Exists bool
	Size   int
	Shown  string
	// Plain reports whether Shown is the value itself, which a text field can then edit without loss.
	Plain bool

	// If the record does not exist, Elsewhere has its namesakes in other shards.
	Elsewhere Page[Record]
	// Creatable is false if the key has selected the shard, and the service may store the record in another.
	// A second record would never be read.
	Creatable bool
}

func (c *call) recordView() (recordView, error) {
	rec, err := c.getRecord()
	if errors.Is(err, node.ErrNotFound) {
		return c.missingRecord()
	}
	if err != nil {
		return recordView{}, err
	}
	value := string(*rec.Value)
	v := recordView{Record: rec, Exists: true, Size: len(value), Shown: value}
	v.Plain = utf8.ValidString(value) && !strings.ContainsFunc(value, invisible)
	if !v.Plain {
		v.Shown = strconv.Quote(value)
	}
	return v, nil
}

func (c *call) missingRecord() (recordView, error) {
	s, key := c.recordKey()
	elsewhere, err := c.recordsNamed(key, shardPatience)
	nowhere := len(elsewhere.Items) == 0 && len(elsewhere.Unavailable) == 0
	return recordView{
		Record: Record{Shard: s.ID(), Key: Text(key)}, Plain: true,
		Elsewhere: elsewhere, Creatable: nowhere || c.selectedShard() != nil,
	}, err
}
