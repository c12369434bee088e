package disk

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// Scrub verifies the database's tables and manifest on the disk, and describes each damaged file. It
// changes nothing, and damage does not fail the node. After an error, the list may be incomplete.
//
// Scrub calls read with the size of each block. That function sets the pace, and must return when ctx ends.
func (s *Store) Scrub(ctx context.Context, read func(bytes int)) (damage []string, err error) {
	for _, found := range []error{s.newLiveCheck().ManifestDamage(), s.markerDamage("manifest"), s.markerDamage("format-version")} {
		if found != nil {
			damage = append(damage, found.Error())
		}
	}
	tables, err := s.tables()
	if err != nil {
		return damage, err
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		found := storage.CheckTable(s.rt.Env.FS, s.Guard.Uses(), s.dir.Path(datadir.StateDir, name), func(bytes int) bool {
			read(bytes)
			return ctx.Err() == nil
		})
		switch {
		case ctx.Err() != nil:
			return damage, context.Cause(ctx)
		case !storage.IsDamage(found):
			err = cmp.Or(err, found)
		case s.usesTable(name): // A compaction may have replaced the table.
			damage = append(damage, found.Error())
		}
	}
	return damage, err
}

// markerDamage reports the loss of one of the empty files without which Pebble does not open.
func (s *Store) markerDamage(name string) error {
	defer s.Guard.Uses().Begin().End()
	for range 2 { // A listing can miss a marker that is being moved.
		if value, err := atomicfs.ReadMarker(s.rt.Env.FS, s.dir.Path(datadir.StateDir), name); err != nil || value != "" {
			return nil
		}
	}
	return fmt.Errorf("the file marker.%s.* is missing", name)
}

// tables returns the file names of the tables in use.
func (s *Store) tables() (map[string]bool, error) {
	names := map[string]bool{}
	err := s.Guard.Do(func() error {
		levels, err := s.DB.SSTables()
		for _, level := range levels {
			for _, table := range level {
				names[table.BackingSSTNum.String()+".sst"] = true
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (s *Store) usesTable(name string) bool {
	tables, _ := s.tables() // A failed store uses none.
	return tables[name]
}
