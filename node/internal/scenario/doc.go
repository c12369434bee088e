// Package scenario groups the black-box tests of whole clusters, with one folder per area of
// behaviour. The tests use the public API of package node, package nodetest and the helpers in the
// harness folder. They reach private state only through env.Inspector.
//
// Each folder costs seconds of linking in every run, so add tests to an existing folder.
//
// A test is named after the behaviour that it checks, and its comment states the expected outcome.
// Where another system has had the same kind of failure, the comment links to the public report.
package scenario
