// Package rig runs clusters of real processes for upgrade tests.
//
// Each process is the program in ../worker, built against the previous release or against the working tree.
// A Cluster starts, stops and rolls the processes on loopback. A Load keeps them busy and verifies
// writes, counters, jobs and fencing tokens. Failures end the test; cleanup kills the processes.
package rig
