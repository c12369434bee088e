# The flags of each build with the race detector: one that has others would compile all of Pebble again.
#
# Most of Pebble's own memory accesses are not looked at, which saves time. The packages of it that use a sync.Map are: the linker may take
# their copy of its code for all others, and without the detector's marks encoding/json's cache, for one, looks like a race.
#
# -race also checks each conversion of an unsafe.Pointer, of which we have one, for a system call. That is off, for all packages alike: generic code fails it
# where they differ. Nobody reads debug information.
pebble=github.com/cockroachdb/pebble/v2
lean='-dwarf=false -d=checkptr=0'
race_flags=(-race "-gcflags=all=$lean" "-gcflags=$pebble/...=$lean -race=false" "-gcflags=$pebble=$lean" "-gcflags=$pebble/vfs=$lean" "-gcflags=$pebble/sstable/block=$lean")
