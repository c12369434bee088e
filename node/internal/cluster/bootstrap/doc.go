// Package bootstrap makes a node part of a cluster, by joining one that exists or by creating one.
//
// A new cluster starts from a plan, which all of its nodes store before any of them starts a
// replica. A node stores one plan at a time and durably rejects every other. It drops its plan only
// after one of the plan's nodes has durably rejected that plan. Two complete plans would have to
// share a node, so at most one cluster forms. A node that knows of a cluster creates none.
package bootstrap
