// Package conformance compares module etcdapi with etcd itself. OARLOCK_SEED selects 20 other
// sequences of requests, starting at that seed.
//
// The folder nightly runs the clients and test suites of others through faults, and has the
// benchmark. It needs the build tag nightly. docs/internals/checks.md and bench/README.md
// have the commands.
package conformance
