package raftlog

import "sync"

// unapplied tracks a replica's entries that are saved but not yet applied, grouped by write.
type unapplied struct {
	mu    sync.Mutex   // guards the fields below
	saves []savedBatch // by index
	total uint64
}

// A savedBatch describes the entries of one write, up to last.
type savedBatch struct{ last, bytes uint64 }

// saved notes entries that replace everything from index first on. last is the last of them that
// will be applied, or 0 if none will.
func (u *unapplied) saved(first, last, bytes uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for n := len(u.saves); n > 0 && u.saves[n-1].last >= first; n = len(u.saves) {
		u.total -= u.saves[n-1].bytes
		u.saves = u.saves[:n-1]
	}
	if last > 0 {
		u.saves = append(u.saves, savedBatch{last, bytes})
		u.total += bytes
	}
}

// applied notes that all entries up to index have been applied.
func (u *unapplied) applied(index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	n := 0
	for ; n < len(u.saves) && u.saves[n].last <= index; n++ {
		u.total -= u.saves[n].bytes
	}
	u.saves = u.saves[n:]
	if len(u.saves) == 0 {
		u.saves = nil
	}
}

// bytes returns the total size, or 0 if even the oldest write is not committed.
func (u *unapplied) bytes(commit uint64) uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.saves) == 0 || u.saves[0].last > commit {
		return 0
	}
	return u.total
}
