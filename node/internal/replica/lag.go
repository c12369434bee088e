package replica

import (
	"sync"
	"time"
)

// lagTime is for how long the database may lack what the machine has put off (fsm.Options.Lag). After a crash a node shows what that has until it has applied its log again, and
// listings are a little slower meanwhile.
const lagTime = time.Second

// lag sees to it that the machine writes what it has put off.
type lag struct {
	// mu guards the fields below. It is held over each Update and each flush: one that is left behind in a failed database keeps the machine locked, and
	// dragonboat's worker is to hear of that from the store, not to wait for the machine.
	mu    sync.Mutex
	owed  bool        // something was put off since the last flush
	timer *time.Timer // of that; nil: there was none yet
}

// laggedLocked is called after each Apply.
func (r *Replica) laggedLocked() {
	if r.lag.owed || !r.machine.Lags() {
		return
	}
	r.lag.owed = true
	r.lag.timer = time.AfterFunc(lagTime, func() { // stops when that is written, which Close waits for
		_ = r.flush() // it stays owed: the next Update or Sync fails, too
	})
}

// flush has the machine write what it has put off. dragonboat cuts the log only behind a Sync, so the log has those entries until then.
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

// lastFlush is flush, after which no timer does anything.
func (r *Replica) lastFlush() {
	_ = r.flush() // else the next start applies those entries again
	r.lag.mu.Lock()
	defer r.lag.mu.Unlock()
	r.lag.owed = false
}
