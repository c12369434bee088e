package replica

import (
	"sync"
	"time"
)

// lagTime is how long the machine may defer a write; see fsm.Options.Lag. While writes are
// deferred, listings are slightly slower. After a crash, a node shows the older state until it has
// replayed its log.
const lagTime = time.Second

// lag makes sure that the machine's deferred writes are flushed.
type lag struct {
	// mu guards the fields below. It is held during each Update and each flush. A call that is
	// abandoned in a failed database keeps the machine locked, and dragonboat's worker must learn
	// of the failure from the store instead of waiting for the machine.
	mu    sync.Mutex
	owed  bool        // a write was deferred since the last flush
	timer *time.Timer // triggers the flush; nil before the first one
}

// laggedLocked is called after each Apply.
func (r *Replica) laggedLocked() {
	if r.lag.owed || !r.machine.Lags() {
		return
	}
	r.lag.owed = true
	r.lag.timer = time.AfterFunc(lagTime, func() { // stops after the flush, which Close waits for
		_ = r.flush() // it stays owed: the next Update or Sync fails, too
	})
}

// flush writes the machine's deferred changes. Dragonboat compacts the log only after a Sync, so
// the log has those entries until then.
func (r *Replica) flush() error {
	r.lag.mu.Lock()
	defer r.lag.mu.Unlock()
	if !r.lag.owed {
		return nil
	}
	r.lag.timer.Stop()
	err := r.write(r.machine.Flush)
	r.lag.owed = err != nil
	return err
}

// lastFlush flushes and disables the timer.
func (r *Replica) lastFlush() {
	_ = r.flush() // else the next start applies those entries again
	r.lag.mu.Lock()
	defer r.lag.mu.Unlock()
	r.lag.owed = false
}
