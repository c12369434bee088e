package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/storage"
)

// A node has one database for the state and the Raft logs of all its replicas. The first byte of a
// key says which part it belongs to:
//
//	0                   the manifest
//	fsm.KeyPrefix       the replicas' state
//	raftlog.KeyPrefix   the Raft log
//
// The database has a single write-ahead log, so a crash leaves a prefix of everything that was
// written. Package raftlog explains what depends on that.

// stateMark is the key of the database's manifest. The manifest is written when the database is
// created, so that a loss of its content is detected.
const stateMark = "\x00node"

// storeFormat is the newest version of the database's layout. The layout follows the cluster format:
// the manifest records formatInUse, never the version of the binary, so starting a newer binary does
// not lock an older one out. testdata has a directory of each version.
const storeFormat = fsm.Version

// manifest identifies the format of a database and the node and cluster that it belongs to.
type manifest struct {
	Format  uint32 `json:"format"`
	Node    string `json:"node"`              // UUID
	Cluster string `json:"cluster,omitempty"` // UUID, once the node belongs to a cluster
}

// Memory used by the database, in bytes.
const (
	memTable   = 8 << 20  // size of a memtable; two exist during a flush
	readBlocks = 16 << 20 // cache of blocks read from tables
)

// recentRecords is the number of bytes of config records that all shards of a node together cache
// in memory. See fsm.Options.Recent.
const recentRecords = 8 << 20

// stateLag is the number of log bytes by which a shard's state in the database may lag. See
// fsm.Options.Lag. The lag makes a start replay up to 256 more entries.
const stateLag = 256 << 10

// storeOptions returns the options of the node's database, without a logger or event listener. The
// caller must release the cache once the database is open.
func storeOptions(files vfs.FS) *pebble.Options {
	return &pebble.Options{
		FS:                          files,
		FormatMajorVersion:          pebble.FormatTableFormatV6,
		MemTableSize:                memTable,
		MemTableStopWritesThreshold: 8,
		L0CompactionThreshold:       8, // Tables are small. With 4, most data would soon be rewritten.
		// The ascending keys of the log and history make tables that hardly overlap. With 500, a
		// gigabyte of deleted data would remain.
		L0CompactionFileThreshold: 32,
		L0StopWritesThreshold:     20,
		// Deleted data takes space until the next flush. Without this delay, that needs a full
		// memtable of further writes.
		FlushDelayDeleteRange: time.Minute,
		// Pebble takes the memtables' memory from the cache.
		Cache: pebble.NewCache(2*memTable + readBlocks),
	}
}

// openState opens the node's database. If the node has run replicas before, the database must
// exist.
func (n *Node) openState() (*pebble.DB, error) {
	dir := n.home.path(stateDir)
	n.disk.log = storage.NewGuard(n.aside().Named("state"), n.fail)
	if err := storage.CheckSynced(n.env.FS, dir); err != nil {
		return nil, fmt.Errorf("open state in %s: %w", dir, err)
	}
	o := storeOptions(n.disk.log.FS(n.env.FS))
	defer o.Cache.Unref()
	o.Logger, o.EventListener = n.disk.log, n.disk.log.Events()
	o.ErrorIfNotExists = n.home.id.Started
	db, err := pebble.Open(dir, o)
	// A write failed, and Pebble may have continued in memory.
	if failed := n.disk.log.Err(); failed != nil {
		if err = failed; db != nil {
			err = n.disk.log.Close(db.Close)
		}
	}
	switch {
	case err != nil && db != nil, errors.As(n.c.mendDisk(err), new(diskError)):
		// The data on disk may be intact.
		return nil, fmt.Errorf("open state in %s: %w", dir, err)
	case err != nil:
		return nil, fmt.Errorf("open state in %s: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node: %w", dir, err)
	}
	if err := n.checkManifest(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// checkManifest rejects a database that belongs to another node or has a format that this binary
// does not know. It writes the manifest of a new database.
func (n *Node) checkManifest(db *pebble.DB) error {
	v, c, err := db.Get([]byte(stateMark))
	switch {
	case errors.Is(err, pebble.ErrNotFound) && !n.home.id.Started:
		return writeManifest(db, manifest{Format: n.formatInUse(), Node: n.ID()})
	case errors.Is(err, pebble.ErrNotFound):
		return fmt.Errorf("%w: Config.Dir = %q: its state was lost while %s stayed: give an empty directory to start as a new node", ErrInvalid, n.c.Dir, identityFile)
	case err != nil:
		return fmt.Errorf("read manifest of state: %w", err)
	}
	defer c.Close()
	if err := n.judgeManifest(v); err != nil {
		return fmt.Errorf("%w: Config.Dir = %q: the manifest of its state has %w", ErrInvalid, n.c.Dir, err)
	}
	return nil
}

// judgeManifest validates an encoded manifest. An error names the field, its value and the fix.
func (n *Node) judgeManifest(b []byte) error {
	var m manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return fmt.Errorf("the value %.100q, which is none: it is damaged or of a commit before the first release: give an empty directory to start as a new node", b)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	cluster := ""
	if n.home.id.Founded {
		cluster = n.home.plan.GetCluster()
	}
	switch err := d.Decode(&manifest{}); {
	case m.Format == 0 || m.Format > n.maxFormat():
		return fmt.Errorf("format = %d, and this binary knows 1 to %d: run the newer binary", m.Format, n.maxFormat())
	case err != nil:
		return fmt.Errorf("a field that this binary does not know: run the newer binary: %w", err)
	case m.Node != n.ID():
		return fmt.Errorf("node = %q, and %s has %q: restore the whole directory as its node left it, never an older copy", m.Node, identityFile, n.ID())
	case m.Cluster != "" && m.Cluster != cluster:
		return fmt.Errorf("cluster = %q, and %s has %q: restore the whole directory as its node left it, never an older copy: %w", m.Cluster, identityFile, cluster, ErrForeignCluster)
	}
	return nil
}

// bindState records in the manifest that the node belongs to the cluster. The node's identity file
// already says so.
func (n *Node) bindState(cluster string) error {
	m := manifest{Format: n.formatInUse(), Node: n.ID(), Cluster: cluster}
	return n.disk.log.Do(func() error { return writeManifest(n.disk.db, m) })
}

// writeManifest durably stores m as the manifest, unless it is already stored.
func writeManifest(db *pebble.DB, m manifest) error {
	b, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode manifest of state: %w", err)
	}
	if v, c, err := db.Get([]byte(stateMark)); err == nil {
		same := bytes.Equal(v, b)
		if err := c.Close(); err != nil || same {
			return err
		}
	}
	if err := db.Set([]byte(stateMark), b, pebble.Sync); err != nil {
		return fmt.Errorf("write manifest of state: %w", err)
	}
	return nil
}
