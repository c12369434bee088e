// Package records tests records, transactions and watches, including their linearizability under
// faults.
package records
