# The build flags of .ci/run and .ci/nightly, which thereby share Go's cache.
#
# Compiling takes much of a cold run. It is a quarter cheaper without debug information and with
# fewer garbage collections. go test need not repeat the checks of go vet, which .ci/run runs first.
# With -trimpath, copies of the tree in other directories are not compiled again. A module compiles the
# library once for each version that it requires, so modules that only use this tree require the same version.
#
# The tag adds the slow tests to every go test, so that a package with both kinds is built only once.
roomy='env GOGC=400 GOMEMLIMIT=4GiB'
GOFLAGS="$(go env GOFLAGS) -tags=integration -trimpath -gcflags=all=-dwarf=false -ldflags=-w -vet=off '-toolexec=$roomy'"
export GOFLAGS
