// Package cluster tests what operators set up and see: bootstrap, node identity, addresses, secrets and
// certificates, restarts, rolling upgrades, backups, logs, status and probes.
package cluster
