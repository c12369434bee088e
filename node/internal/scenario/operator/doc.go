// Package operator tests what operators enter and see: paths, address lists, logs, status and
// probes.
package operator
