// Package harness has the helpers that the scenario tests and the API tests of package node share.
//
// Most tests call [Run], which starts a nodetest cluster in virtual time; nodetest checks the
// safety invariants in every test. [RunGated] also lets a test delay or drop Raft proposals and
// reads. [Inspect] reaches private state. A helper that only one package needs stays in that
// package.
package harness
