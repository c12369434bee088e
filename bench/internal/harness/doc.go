// Package harness runs the same workloads against several systems and compares the results. It
// knows nothing about any particular system: a System only describes how to run one cluster member
// in a process.
//
// The parent runs this same program once per member, and sends it orders on stdin as one JSON
// object per line; see Main and Worker. The clients run inside those processes, because that is
// where a library is called from. The documentation of the bench command describes the method.
package harness
