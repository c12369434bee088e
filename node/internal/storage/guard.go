package storage

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/go-hclog"
)

// ErrStoreFailed says that the store met a failure it cannot go on after, such as a failed sync of its log. What was asked of
// it may or may not have happened.
var ErrStoreFailed = errors.New("store failed")

// A Guard is the logger of one pebble store. It is safe for concurrent use. Make one for each Open of a store.
//
// # What Fatalf does, and why
//
// pebble calls Fatalf where it cannot go on: a write or sync of its log or manifest failed, unless FS is below the store, or an invariant broke. Its own
// logger exits the process, which a library must not. Returning is no choice either: the code behind assumes that Fatalf did
// not return, and DB.Apply would report a write as durable whose sync has just failed. Ending the goroutine by
// runtime.Goexit runs its deferred functions, and in places pebble has unlocked a mutex for the moment that a deferred
// function up the stack unlocks again; the Go runtime ends the process for that, and nothing can recover it.
//
// So Fatalf reports the first failure, and blocks: with every lock held as it was, the store stands still and nothing
// more is acknowledged. Release ends the blocked goroutines by Goexit. It is for the end of the node, when nobody calls the
// store any more, and for tests, which must leave no goroutine behind.
//
// A store that has failed must not be used, and one that stands still cannot be closed: DB.Close waits for the flush that will not
// end. The goroutines and files that it holds then stay until the process ends. Callers that must not be stuck call the store inside
// Do, and close it by Close.
type Guard struct {
	logger  hclog.Logger
	onFatal func(error)
	timing  timing
	uses    Uses

	once     sync.Once
	err      error // set before failed is closed
	failed   chan struct{}
	stops    sync.Once
	stands   chan struct{}  // closed when the store stands still, in Fatalf
	calls    sync.WaitGroup // the calls of Do, including abandoned ones
	releases sync.Once
	released chan struct{}
}

var _ pebble.Logger = (*Guard)(nil)

// NewGuard returns a guard for one store. onFatal is called once, at the first failure, on the goroutine that met it, with
// pebble's locks held: it may only note the error and signal, never call the store or wait. So it is to have the failure logged elsewhere: the logger's file may be on
// the disk that has failed. It may be nil. pebble holds locks also when it logs: l must not hang, see Lines.
func NewGuard(l hclog.Logger, onFatal func(error)) *Guard {
	return &Guard{
		logger:   l.Named("pebble"),
		onFatal:  onFatal,
		failed:   make(chan struct{}),
		stands:   make(chan struct{}),
		released: make(chan struct{}),
	}
}

// Infof logs pebble's account of its work as Debug.
func (p *Guard) Infof(format string, args ...any) {
	if p.logger.IsDebug() {
		p.logger.Debug(fmt.Sprintf(format, args...))
	}
}

// Errorf logs as Error.
func (p *Guard) Errorf(format string, args ...any) {
	p.logger.Error(fmt.Sprintf(format, args...))
}

// Fatalf reports the failure and never returns; see the type.
func (p *Guard) Fatalf(format string, args ...any) {
	err := fmt.Errorf("%w: %s", ErrStoreFailed, fmt.Sprintf(format, args...))
	for _, a := range args {
		if cause, ok := a.(error); ok {
			err = &fatal{err, cause}
		}
	}
	p.fail(err)
	p.stops.Do(func() { close(p.stands) })
	<-p.released
	runtime.Goexit()
}

// fatal is an error whose text has that of its cause.
type fatal struct {
	error
	cause error
}

// Unwrap returns the error and its cause.
func (f *fatal) Unwrap() []error { return []error{f.error, f.cause} }

// Failed is closed at the first failure. Err then tells it.
func (p *Guard) Failed() <-chan struct{} { return p.failed }

// Err is nil until the store failed, then the first failure, which is an ErrStoreFailed.
func (p *Guard) Err() error {
	select {
	case <-p.failed:
		return p.err
	default:
		return nil
	}
}

// Do runs call, which uses the store, and returns its error. If the store has failed, or fails before call returns, Do
// returns the failure at once and leaves call behind, blocked until Release. So a goroutine that is not ours, such as one of
// dragonboat's workers, is never stuck in a failed store. What call was doing may or may not have happened; it must touch
// nothing that its caller goes on to use after an error.
func (p *Guard) Do(call func() error) error {
	if err := p.Err(); err != nil {
		return err
	}
	done := make(chan error, 1)
	p.calls.Go(func() { done <- call() }) // stops when call returns, or at Release
	select {
	case err := <-done:
		if failed := p.Err(); failed != nil {
			return failed // it met the failure, whatever it returned
		}
		return err
	case <-p.failed:
		return p.err
	}
}

// Close closes the store by calling closeStore, when no call of Do is left in it, and returns the store's failure with what goes wrong. No
// other calls may be made any more. A store that stands still is left as it is, but for Release.
func (p *Guard) Close(closeStore func() error) error {
	done := make(chan error, 1)
	go func() { // stops when the store is closed; Close waits for it unless the store stands still
		p.calls.Wait()
		done <- closeStore()
	}()
	select {
	case err := <-done:
		return errors.Join(p.Err(), err)
	case <-p.stands:
		p.Release()
		return p.Err()
	}
}

// Release ends the goroutines that the failed store blocked. Call it when nothing uses the store any more. It is idempotent
// and does not wait for them.
func (p *Guard) Release() {
	p.releases.Do(func() { close(p.released) })
}

// Events returns a listener for the store's Options. Without it pebble calls Fatalf when a read meets a damaged block, on
// the reader's goroutine; with it the damage is reported as a failure and the read returns its error. Stalls are
// logged as warnings.
func (p *Guard) Events() *pebble.EventListener {
	return &pebble.EventListener{
		BackgroundError: func(err error) {
			if p.Err() == nil { // else it follows from the failure
				p.logger.Error("background work of the store failed", "err", err)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			p.fail(fmt.Errorf("%w: %w: %s", ErrStoreFailed, ErrDamaged, i))
		},
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) { p.logger.Warn("store stalls writes", "reason", i.Reason) },
		WriteStallEnd:   func() { p.logger.Debug("store goes on writing") },
	}
}

// broke reports an error of the disk as the store's failure.
func (p *Guard) broke(err error) { p.fail(fmt.Errorf("%w: %w", ErrStoreFailed, err)) }

func (p *Guard) fail(err error) {
	p.once.Do(func() {
		p.err = err
		if p.onFatal != nil {
			p.onFatal(err)
		}
		close(p.failed) // last: who sees the failure knows that it is reported
	})
}
