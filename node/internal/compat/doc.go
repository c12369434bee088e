// Package compat holds the tests that keep the compatibility promises in docs/upgrades.md.
//
// Each directory in testdata was written by the code of one release and never changes. The tests
// named TestGolden compare the working tree with all of them. The tests named TestMixed run released
// binaries beside the working tree, using package rig; they run only from .ci/run.
package compat
