package expiry

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// The age that an owner logged for a record in format 5 still counts after the migration.
func TestTTL_AgeSurvivesMigration(t *testing.T) {
	const ttl, age = 100 * time.Second, 40 * time.Second
	synctest.Test(t, func(t *testing.T) {
		db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
		if err != nil {
			t.Fatal(err)
		}
		m, err := fsm.Open(db, 1, 1, fsm.Options{FirstVersion: 5})
		if err != nil {
			t.Fatal(errors.Join(err, db.Close()))
		}
		defer db.Close()
		defer m.Close()
		o := &soloOwner{t: t, m: m}
		o.apply(&fsmpb.Entry{Version: 1, Body: &fsmpb.Entry_Claim{Claim: &fsmpb.Claim{Node: "a", Incarnation: 1, Term: 1, Lease: 1e9}}})
		o.do(&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Ttl: int64(ttl)}}})
		aged := &fsmpb.RecordRef{Key: []byte("k"), Mod: uint64(m.Revision()), Age: int64(age)}
		o.do(&fsmpb.Op{Kind: &fsmpb.Op_AgeRecords{AgeRecords: &fsmpb.AgeRecords{Records: []*fsmpb.RecordRef{aged}}}})
		o.do(&fsmpb.Op{Kind: &fsmpb.Op_Raise{Raise: &fsmpb.Raise{Version: base.MinFormat}}})

		rt := base.NewRuntime(base.Config{ElectionTimeout: time.Second}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
		defer rt.Clock.Close()
		defer rt.Cancel()
		ttls := &New(rt, 1, nil, o).ttls
		ttls.load()
		if got, _ := ttls.next(rt.Clock.Now()); got != owner.Stretch(ttl-age) {
			t.Errorf("the record expires in %v, want %v", got, owner.Stretch(ttl-age))
		}
	})
}

// An owner that cannot read the records with a TTL offers its shard again and again. The records get their timers
// once they can be read.
func TestTTL_UnreadableIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
		if err != nil {
			t.Fatal(err)
		}
		m, err := fsm.Open(db, 1, 1, fsm.Options{FirstVersion: base.MinFormat})
		if err != nil {
			t.Fatal(errors.Join(err, db.Close()))
		}
		defer db.Close()
		defer m.Close()
		o := &soloOwner{t: t, m: m}
		o.apply(&fsmpb.Entry{Version: 1, Body: &fsmpb.Entry_Claim{Claim: &fsmpb.Claim{Node: "a", Incarnation: 1, Term: 1, Lease: 1e9}}})
		o.do(&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("timed"), Ttl: int64(time.Second)}}})
		repair := spoil(t, db, "timed")

		rt := base.NewRuntime(base.Config{ElectionTimeout: time.Second}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
		defer rt.Clock.Close()
		defer rt.Cancel()
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go New(rt, 1, nil, o).ttls.loop(ctx) // Stops with ctx.
		time.Sleep(reloadInterval + time.Second)
		if got := o.failedReads.Load(); got != 2 {
			t.Errorf("got %d reports of a failed read, want 2", got)
		}
		repair()
		time.Sleep(2 * reloadInterval)
		if _, err := m.Get([]byte("timed")); !errors.Is(err, fsm.ErrNotFound) {
			t.Errorf("got %v, want the record to expire", err)
		}
	})
}

// spoil makes the values unreadable whose keys end with the suffix.
func spoil(t *testing.T, db *pebble.DB, suffix string) (repair func()) {
	it, err := db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	originals := db.NewBatch()
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.HasSuffix(it.Key(), []byte(suffix)) {
			err = errors.Join(err, originals.Set(it.Key(), it.Value(), nil), db.Set(it.Key(), nil, nil))
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := errors.Join(originals.Commit(nil), originals.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
