package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
)

// An Importer writes the first state of a shard in a new cluster from exported jobs and records.
// The state has no history, and no claim, sessions or locks unless [Importer.Holds] adds them. An
// Importer is not safe for concurrent use.
type Importer struct {
	db       *pebble.DB
	gen      generationPrefix
	batch    *pebble.Batch
	start    Summary
	key, val []byte
	sessions map[Token]Token // the new IDs of the sessions that Holds has added
}

// NewImporter begins the state of a replica that has no data in db. The state gets the Version,
// Applied, Token, Revision and Passed of start, so all later tokens and revisions are greater.
// Call Close when done.
func NewImporter(db *pebble.DB, shard, replica uint64, start Summary) (*Importer, error) {
	overflows := start.Token > math.MaxInt64 || start.Revision > math.MaxInt64
	if start.Version == 0 || overflows || start.Passed < 0 {
		return nil, fmt.Errorf("import shard %d: %w: %+v", shard, errInvalid, start)
	}
	im := &Importer{db: db, gen: newGenerationPrefix(shard, replica, 1), batch: db.NewBatch(), start: start}
	c := counters{version: start.Version, tokens: start.Token, revision: start.Revision, oldest: start.Revision + 1}
	err := errors.Join(
		im.batch.Set(im.gen.key(nil, kindApplied), binary.BigEndian.AppendUint64(nil, start.Applied), nil),
		im.batch.Set(im.gen.key(nil, kindCounters), appendCounters(nil, c), nil),
	)
	if start.Passed > 0 {
		err = errors.Join(err, im.batch.Set(im.gen.key(nil, kindPassed), appendPassed(nil, start.Passed), nil))
	}
	if err != nil {
		return nil, errors.Join(err, im.Close())
	}
	return im, nil
}

// Job adds the record of a job.
func (im *Importer) Job(x ExportedJob) error {
	j := &job{attempt: x.Attempt, done: x.Done, token: x.Token, keep: x.Keep, passedAtDone: x.Passed}
	if x.Done != 0 {
		j.at = x.At.UnixNano()
	}
	im.key, im.val = append(im.gen.key(im.key[:0], kindJob), x.Name...), appendJob(im.val[:0], j, x.Result)
	return im.set()
}

// Record adds a record, which may be ephemeral only if Holds has added its session. Its Mod becomes
// the state's revision, so that no Mod from the old cluster matches it.
func (im *Importer) Record(rec Record) error {
	orphaned := rec.Session != 0 && im.sessions[rec.Session] == 0
	if orphaned || rec.Create == 0 || rec.Create > im.start.Revision {
		return fmt.Errorf("import record %q: %w: session %d, created at revision %d", rec.Key, errInvalid, rec.Session, rec.Create)
	}
	rec.Mod = im.start.Revision
	if rec.Session != 0 {
		rec.Session = im.sessions[rec.Session]
		im.key, im.val = im.gen.ephemeralKey(im.key[:0], rec.Session, rec.Key), im.val[:0]
		if err := im.set(); err != nil {
			return err
		}
	}
	if rec.TTL != 0 {
		im.key, im.val = im.gen.ttlKey(im.key[:0], rec.Key), appendTimed(im.val[:0], &rec)
		if err := im.set(); err != nil {
			return err
		}
	}
	im.key, im.val = im.gen.recordKey(im.key[:0], rec.Key), appendRecord(im.val[:0], &rec)
	return im.set()
}

// set writes the scratch value under the scratch key.
func (im *Importer) set() error {
	if err := im.batch.Set(im.key, im.val, nil); err != nil || im.batch.Len() < restoreBatch {
		return err
	}
	return flushBatch(im.batch)
}

// Finish writes what is left, without syncing. It returns ErrCorrupt if Open would reject the
// state.
func (im *Importer) Finish() error {
	if err := flushBatch(im.batch); err != nil {
		return err
	}
	_, _, err := load(im.db, im.gen, im.start.Version)
	return err
}

// Close frees the importer. It does not remove what was written.
func (im *Importer) Close() error { return im.batch.Close() }
