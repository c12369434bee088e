# The flags for every build with the race detector. A build with different flags would recompile all
# of Pebble.
#
# Most of Pebble is not instrumented, which saves time. Its packages that use a sync.Map are
# instrumented, because the linker may use their copy of that code for all other packages. Without
# instrumentation, encoding/json's cache, for example, would look like a race.
#
# -race also checks every unsafe.Pointer conversion; this module has one, for a system call. That
# check is off for all packages, because generic code fails it if the setting differs between
# packages. Debug information is omitted because it is not needed.
pebble=github.com/cockroachdb/pebble/v2
lean='-dwarf=false -d=checkptr=0'
race_flags=(-race -tags=integration "-gcflags=all=$lean" "-gcflags=$pebble/...=$lean -race=false" "-gcflags=$pebble=$lean" "-gcflags=$pebble/vfs=$lean" "-gcflags=$pebble/sstable/block=$lean")
