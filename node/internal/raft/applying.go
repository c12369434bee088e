package raft

import "time"

// ApplyDelay returns how long the update has been running that the shard's next entry would wait for. That
// is an update of the shard itself, or of another shard that occupies the same apply worker.
func (h *Host) ApplyDelay(shard uint64) (longest time.Duration) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for other, s := range h.replicas {
		occupiesWorker := other%h.applyWorkers == shard%h.applyWorkers && s.machine.calls.Load() > 0
		if began := s.machine.applying.Load(); began != nil && (other == shard || occupiesWorker) {
			longest = max(longest, time.Since(*began))
		}
	}
	return longest
}
