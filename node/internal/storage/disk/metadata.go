package disk

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// MetadataDamage describes the damage to Pebble's manifest and markers at their last check. The running
// database does not read these files, but it will not open again. MetadataDamage does not block.
func (s *Store) MetadataDamage() []string {
	if damage := s.metadataDamage.Load(); damage != nil {
		return slices.Clone(*damage)
	}
	return nil
}

// checkMetadata updates MetadataDamage, and reports whether the number of damaged files has changed.
func (s *Store) checkMetadata(check *storage.LiveCheck) (changed bool) {
	var damage []string
	for _, found := range []error{check.ManifestDamage(), s.markerDamage("manifest"), s.markerDamage("format-version")} {
		if found != nil {
			damage = append(damage, found.Error())
		}
	}
	changed = len(damage) != len(s.MetadataDamage())
	s.metadataDamage.Store(&damage)
	if changed && damage != nil {
		s.rt.Log.Error("the database will not open again: take a backup before you stop any node", "dir", s.rt.Config.Dir, "err", damage[0])
	}
	return changed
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
