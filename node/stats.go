package node

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/transport"
)

// Stats holds a node's counters and a few gauges. The counters start at zero when the node is
// opened and only increase.
type Stats struct {
	Proposals  uint64 `json:"proposals"`  // Proposals counts the log entries that this node proposed.
	Operations uint64 `json:"operations"` // Operations counts the operations in the proposed entries.
	// Entries counts the log entries applied by all replicas on this node.
	Entries uint64 `json:"entries"`
	// OwnershipsLapsed counts the ownership leases that expired on this node.
	OwnershipsLapsed uint64 `json:"ownerships_lapsed"`
	// JobsForgotten counts the job records that this node, as owner, deleted after their retention
	// period.
	JobsForgotten uint64 `json:"jobs_forgotten"`
	// ClaimsFailed counts this node's failed attempts to become the owner of a shard that it leads.
	// A few at each change of leader are normal.
	ClaimsFailed uint64 `json:"claims_failed"`
	// LeadershipsGivenUp counts the Raft leaderships that this node transferred because it could
	// not become the owner.
	LeadershipsGivenUp uint64 `json:"leaderships_given_up"`
	RequestsSent       uint64 `json:"requests_sent"` // RequestsSent counts the requests sent to other nodes.
	// RequestsServed counts the requests received from other nodes.
	RequestsServed uint64 `json:"requests_served"`
	Retries        uint64 `json:"retries"` // Retries counts the attempts of calls beyond the first.
	// CallsRefused counts the calls that this node refused with [ErrOverloaded], because too many were in progress.
	CallsRefused uint64 `json:"calls_refused"`
	// WatchWakeups counts how often a change under its prefix woke a watch on this node.
	WatchWakeups uint64 `json:"watch_wakeups"`
	// ConnectionsRefused counts the connections refused at this node's port.
	ConnectionsRefused uint64 `json:"connections_refused"`
	SessionStats
	DiskStats
	SecurityStats
}

// SecurityStats are the part of Stats about refused peers. The log names the causes.
type SecurityStats struct {
	// HandshakesFailed counts connections, in either direction, that failed because of a wrong or
	// missing secret or certificate.
	HandshakesFailed uint64 `json:"handshakes_failed"`
	// PacketsRefused counts packets that were unsealed, altered or replayed. A few are normal after a
	// restart, because peers still seal for the previous process.
	PacketsRefused uint64 `json:"packets_refused"`
	// GossipRefused counts gossip messages that were malformed or too large.
	GossipRefused uint64 `json:"gossip_refused"`
	// ClusterNameMismatches counts gossip that either side refused because of Config.ClusterName.
	ClusterNameMismatches uint64 `json:"cluster_name_mismatches"`
}

// DiskStats is the part of [Stats] that describes the node's disk. It covers the syncs of the
// database's log, which every write waits for.
//
// The mean sync latency over an interval is the increase of SyncTime divided by the increase of
// Syncs. A few milliseconds are normal; a latency near [Config.ElectionTimeout] is far too high.
type DiskStats struct {
	Syncs uint64 `json:"syncs"` // Syncs counts the syncs of the database's log that have returned.
	// SyncTime is the total duration of those syncs, in nanoseconds.
	SyncTime time.Duration `json:"sync_time"`
	// LongestSync is the duration of the slowest sync, in nanoseconds.
	LongestSync time.Duration `json:"longest_sync"`
	// DiskStalls counts the disk waits longer than [Config.StallTimeout], each of which made the
	// node give up the shards that it owned.
	DiskStalls uint64 `json:"disk_stalls"`
}

// SessionStats is the part of [Stats] that describes sessions and the holds attached to them. The
// first group of fields describes the node as a holder of sessions, and the second as an owner of
// shards.
type SessionStats struct {
	// Sessions is the current number of sessions that this node has open.
	Sessions int `json:"sessions"`
	// Holds is the current number of locks, permits, leaderships and runs attached to those
	// sessions.
	Holds int `json:"holds"`
	// OldestHold is the age of the oldest of those holds, in nanoseconds. It includes leaderships
	// and a pool's partitions, which are meant to last.
	OldestHold time.Duration `json:"oldest_hold"`
	// OldestLock is like OldestHold for locks and permits alone, and OldestRun for runs of jobs.
	// A leaked lock shows up here. The locks of pools and barriers, whose names begin with "oarlock/",
	// do not count.
	OldestLock time.Duration `json:"oldest_lock"`
	OldestRun  time.Duration `json:"oldest_run"`
	// RenewalsSent counts renewal messages. One message carries all sessions that were due with one
	// node.
	RenewalsSent uint64 `json:"renewals_sent"`
	// RenewalsFailed counts the renewals of individual sessions that did not succeed. They are
	// retried.
	RenewalsFailed uint64 `json:"renewals_failed"`
	// SessionsLost counts the sessions of this node that were lost.
	SessionsLost uint64 `json:"sessions_lost"`
	// HoldsLost counts the holds that were lost with their session, through MaxHold, or by a forced
	// release.
	HoldsLost uint64 `json:"holds_lost"`

	// RenewalsInMemory counts the renewals of individual sessions that needed no log entry.
	RenewalsInMemory uint64 `json:"renewals_in_memory"`
	// RenewalsLogged counts the operations that renewed sessions through the log.
	RenewalsLogged uint64 `json:"renewals_logged"`
	// CheckpointsLogged counts the operations that recorded how long sessions had been idle.
	CheckpointsLogged uint64 `json:"checkpoints_logged"`
	// SessionsCheckpointed counts the sessions in those checkpoint operations.
	SessionsCheckpointed uint64 `json:"sessions_checkpointed"`
	// ExpiriesLogged counts the operations that ended expired sessions.
	ExpiriesLogged uint64 `json:"expiries_logged"`
	// SessionsExpired counts the sessions in those expiry operations.
	SessionsExpired uint64 `json:"sessions_expired"`
}

// Stats returns the node's counters. It does not contact other nodes and never blocks. The counters
// are read one after another, so they are not an atomic snapshot.
func (n *Node) Stats() Stats {
	c := &n.rt.Stats
	s := Stats{
		Proposals:          c.Proposals.Load(),
		Operations:         c.Operations.Load(),
		Entries:            c.Entries.Load(),
		OwnershipsLapsed:   c.LeasesExpired.Load(),
		JobsForgotten:      c.JobsForgotten.Load(),
		ClaimsFailed:       c.ClaimsFailed.Load(),
		LeadershipsGivenUp: c.LeadershipsGivenUp.Load(),
		RequestsSent:       c.RequestsSent.Load(),
		RequestsServed:     c.RequestsServed.Load(),
		Retries:            c.Retries.Load(),
		CallsRefused:       n.rt.Refusals.Total(),
		WatchWakeups:       c.Wakeups.Load(),
		SessionStats:       sessionStats(&c.Sessions),
	}
	if !n.diskless() {
		syncs := n.store.Guard.Syncs()
		s.DiskStats = DiskStats{Syncs: syncs.Count, SyncTime: syncs.Total, LongestSync: syncs.Longest, DiskStalls: c.DiskStalls.Load()}
	}
	if t, ok := n.net.transport.(interface{ Stats() transport.Stats }); ok {
		ts := t.Stats()
		s.ConnectionsRefused, s.HandshakesFailed, s.PacketsRefused = ts.Refused, ts.FailedHandshakes, ts.RefusedPackets
	}
	gossip := n.peers.Gossip.Stats()
	s.GossipRefused, s.ClusterNameMismatches = gossip.Malformed, gossip.ClusterNameMismatches
	if cl := n.cluster.Load(); cl != nil {
		now := n.rt.Clock.Now()
		for _, g := range cl.parts {
			sessions, holds, oldest := g.sessions.Count(now)
			s.Sessions, s.Holds, s.OldestHold = s.Sessions+sessions, s.Holds+holds, max(s.OldestHold, oldest)
			lock, run := g.sessions.Oldest(now)
			s.OldestLock, s.OldestRun = max(s.OldestLock, lock), max(s.OldestRun, run)
		}
	}
	return s
}

func sessionStats(c *base.SessionCounters) SessionStats {
	return SessionStats{
		RenewalsSent:         c.Sent.Load(),
		RenewalsFailed:       c.Failed.Load(),
		SessionsLost:         c.Lost.Load(),
		HoldsLost:            c.HoldsLost.Load(),
		RenewalsInMemory:     c.InMemory.Load(),
		RenewalsLogged:       c.Logged.Load(),
		CheckpointsLogged:    c.Checkpoints.Load(),
		SessionsCheckpointed: c.Checkpointed.Load(),
		ExpiriesLogged:       c.Expiries.Load(),
		SessionsExpired:      c.Expired.Load(),
	}
}
