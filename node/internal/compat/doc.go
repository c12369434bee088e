// Package compat holds the tests that keep the compatibility promises in docs/upgrades.md.
//
// Each directory in testdata was written by the code of one release. The tests named TestGolden open
// the stored data of every release, and compare the working tree's interfaces with those of the
// previous release. The tests named TestMixed run released binaries beside the working tree, using
// package rig; they run only from .ci/run.
package compat
