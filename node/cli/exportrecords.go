package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// fetchPortable returns the records that can move to a cluster with another number of shards.
//
// The pages are read at different times. A message is sent, and takes effect, only together with a write
// of an entity's state. The records are therefore consistent if no state was written between a listing
// before them and a listing after them.
func (r *run) fetchPortable() ([]admin.Record, error) {
	before, err := r.fetchStates()
	if err != nil {
		return nil, err
	}
	records, err := r.fetchRecords(admin.Query{Values: true}, portable)
	if err != nil {
		return nil, err
	}
	after, err := r.fetchStates()
	if err != nil {
		return nil, err
	}
	revisions := map[admin.Text]node.Revision{}
	for _, x := range before {
		revisions[x.Key] = x.Mod
	}
	for _, x := range slices.Concat(records, after) {
		if kind, key, ok := keyspace.ParseState(string(x.Key)); ok && x.Mod != revisions[x.Key] {
			return nil, fmt.Errorf("entity %q of kind %q changed during the export, so an import could lose or repeat an effect: "+
				"stop serving the kinds, which also stops their alarms and messages, and export again", key, kind)
		}
	}
	return records, nil
}

// fetchStates returns the records of all entities, without their values.
func (r *run) fetchStates() ([]admin.Record, error) {
	return r.fetchRecords(admin.Query{Prefix: keyspace.Entities}, func(x admin.Record) bool {
		_, _, ok := keyspace.ParseState(string(x.Key))
		return ok
	})
}

// fetchRecords returns all records that match. It fails if a shard does not answer.
func (r *run) fetchRecords(q admin.Query, match func(admin.Record) bool) ([]admin.Record, error) {
	records, err := fetch(r, r.client.Records, q, 0, match)
	return records.Items, cmp.Or(err, incomplete(records.Unavailable))
}

func portable(x admin.Record) bool { return !x.Ephemeral && keyspace.Exported(string(x.Key)) }
