// Package transporttest is the conformance suite for transport.Transport. This module runs it on
// sockets, in memory, and in memory with virtual time, so that results from in-memory tests also
// hold on a real network. The suite needs only the interface. Faults are tested by the
// implementations that can inject them.
//
// This package supports the tests of package node. Any release may change it. Applications use
// package nodetest.
package transporttest
