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

// A node has one database, in stateDir, for the state of all its replicas and for their Raft log. Whose a key is its first byte says:
//
//	0                   the manifest
//	fsm.KeyPrefix       the replicas' state
//	raftlog.KeyPrefix   the Raft log
//
// There is one write-ahead log under it, so a crash leaves a prefix of all that was written: see package raftlog for what rests on that.

// stateMark is the key of the database's manifest, written when it is made, so that one that lost its content is noticed.
const stateMark = "\x00node"

// storeFormat is the newest version of the database's layout. The layout follows the cluster format:
// the manifest records formatInUse, never the version of the binary, so starting a newer binary does
// not lock an older one out. testdata has a directory of each version.
const storeFormat = fsm.Version

// manifest says whose the database is.
type manifest struct {
	Format  uint32 `json:"format"`
	Node    string `json:"node"`              // UUID
	Cluster string `json:"cluster,omitempty"` // UUID, once the node belongs to one
}

// The memory that the database takes, in bytes.
const (
	memTable   = 8 << 20  // of writes, before they go to a table on disk; there are two while that is being done
	readBlocks = 16 << 20 // of what was read from tables
)

// recentRecords is how many bytes of config records the shards of a node keep in memory, all together: see fsm.Options.Recent.
const recentRecords = 8 << 20

// stateLag is by how many bytes of its log a shard's state in the database may be behind: see fsm.Options.Lag. A start applies up to 256 entries more for it.
const stateLag = 256 << 10

// storeOptions are those of the node's database but for whom it tells what. The caller gives the cache back when the database is open.
func storeOptions(files vfs.FS) *pebble.Options {
	return &pebble.Options{
		FS:                          files,
		FormatMajorVersion:          pebble.FormatTableFormatV6,
		MemTableSize:                memTable,
		MemTableStopWritesThreshold: 8,
		L0CompactionThreshold:       8,  // as tables are small: with 4 most of what is written is soon written once more
		L0CompactionFileThreshold:   32, // keys that rise, of log and history, lie beside one another there: with 500 a gigabyte of what is deleted stays
		L0StopWritesThreshold:       20,
		FlushDelayDeleteRange:       time.Minute,                              // what is deleted takes space until then; without it, until memTable more are written
		Cache:                       pebble.NewCache(2*memTable + readBlocks), // Pebble takes what the writes need from it
	}
}

// openState opens the node's database. One that ran replicas before must be there.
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
	if failed := n.disk.log.Err(); failed != nil { // it could not write, and may have gone on in memory
		if err = failed; db != nil {
			err = n.disk.log.Close(db.Close)
		}
	}
	switch {
	case err != nil && db != nil, errors.As(n.c.mendDisk(err), new(diskError)): // what is on the disk may be sound
		return nil, fmt.Errorf("open state in %s: %w", dir, err)
	case err != nil:
		return nil, fmt.Errorf("open state in %s: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node: %w", dir, err)
	}
	if err := n.checkManifest(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// checkManifest refuses a database that is not this node's, or that this binary does not know, and gives a new one its manifest.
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

// judgeManifest says what of a manifest does not fit: field, value and mend.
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

// bindState notes in the manifest that the node belongs to the cluster, which its identity says already.
func (n *Node) bindState(cluster string) error {
	m := manifest{Format: n.formatInUse(), Node: n.ID(), Cluster: cluster}
	return n.disk.log.Do(func() error { return writeManifest(n.disk.db, m) })
}

// writeManifest makes m the manifest, durably, unless it is.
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
