package env

import (
	"container/heap"
	"errors"
	"fmt"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refresh is how long the system clock trusts a sample of the underlying clocks. The next reading
// takes a new sample, so an idle process does not wake for it.
const refresh = 50 * time.Millisecond

// readings are the kernel's clocks and Go's clock. Tests replace them.
type readings struct {
	boot func() (time.Duration, error) // CLOCK_BOOTTIME, which runs through suspend
	raw  func() (time.Duration, error) // CLOCK_MONOTONIC_RAW: stops in suspend, never slewed
	mono func() time.Duration          // CLOCK_MONOTONIC: like boot, but stops in suspend
}

// systemClock is the boot clock with slewing removed. Its timers share one timerfd, because Go's
// timers stop during suspend.
//
// To correct the date, chronyd by default slows down or speeds up the clocks by up to 8%, and
// adjtimex allows 10%. That is far more than the 1% drift that leases and sessions tolerate. Only
// CLOCK_MONOTONIC_RAW is unaffected.
type systemClock struct {
	readings
	since   time.Duration // raw minus mono when the clock was created
	slewed  atomic.Int64  // how much slewing has delayed the boot clock since then
	looked  atomic.Int64  // the boot time at which slewed was last measured
	last    atomic.Int64  // the highest reading of Now
	offset  atomic.Int64  // what Fast adds to mono
	sampled atomic.Int64  // the reading of mono at which offset was measured

	fd   *os.File // timerfd
	wg   sync.WaitGroup
	once sync.Once

	mu      sync.Mutex // guards the fields below
	pending timerHeap
	seq     uint64
	armed   time.Duration // the deadline for which the timerfd was last set
}

func newSystemClock() (*systemClock, error) {
	// Ticks count from a whole second of the date. Nodes whose dates agree then have their beats
	// together, and receive each other's messages while they are awake anyway.
	now := time.Now()
	base := now.Add(now.Truncate(time.Second).Sub(now)) // keeps the monotonic reading
	return newClock(readings{
		boot: func() (time.Duration, error) { return read(unix.CLOCK_BOOTTIME) },
		raw:  func() (time.Duration, error) { return read(unix.CLOCK_MONOTONIC_RAW) },
		mono: func() time.Duration { return time.Since(base) },
	})
}

func newClock(r readings) (*systemClock, error) {
	raw, err := r.raw()
	if err != nil {
		return nil, err
	}
	c := &systemClock{readings: r, since: raw - r.mono()}
	if err := c.follow(); err != nil {
		return nil, err
	}
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("create timerfd: %w", err)
	}
	c.fd = os.NewFile(uintptr(fd), "timerfd")
	c.wg.Add(1)
	go c.timerLoop() // stops when Close closes the descriptor
	return c, nil
}

// read is like unix.ClockGettime, but does not notify Go's scheduler of the system call, which
// never blocks. A notification would wake a thread of an idle process on every reading, and in a
// busy process might hand the processor to another goroutine.
func read(clock int32) (time.Duration, error) {
	var ts unix.Timespec
	if _, _, e := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&ts)), 0); e != 0 {
		return 0, fmt.Errorf("read clock %d: %w", clock, e)
	}
	return time.Duration(ts.Nano()), nil
}

// Now reads the boot clock with a system call and corrects for slewing. It never goes backwards.
func (c *systemClock) Now() time.Duration {
	boot, err := c.boot()
	if err != nil {
		// The call worked when the clock was created and needs no resources. If it fails anyway,
		// the fast reading is the best available.
		return c.Fast()
	}
	if boot-time.Duration(c.looked.Load()) > refresh {
		_ = c.follow() // After a failure, the last sample is the best available.
	}
	now := int64(boot) + c.slewed.Load()
	for {
		last := c.last.Load()
		if now <= last {
			return time.Duration(last) // slewed some milliseconds ahead since the last sample
		}
		if c.last.CompareAndSwap(last, now) {
			return time.Duration(now)
		}
	}
}

// Fast is Go's monotonic reading plus an offset that is at most refresh old.
func (c *systemClock) Fast() time.Duration {
	mono := c.mono()
	if mono-time.Duration(c.sampled.Load()) > refresh {
		_ = c.follow() // see Now
	}
	return mono + time.Duration(c.offset.Load())
}

// Ticks is Go's monotonic reading.
func (c *systemClock) Ticks() time.Duration { return c.mono() }

// follow measures how much the boot clock has been slewed, and how far it is ahead of Go's clock.
// The kernel's clocks are read after Go's, so derived readings may run ahead by the time in
// between, but never behind: a lease appears to end early rather than late. Of up to three samples,
// the least interrupted is used.
func (c *systemClock) follow() error {
	best := time.Duration(math.MaxInt64)
	var slewed, ahead, looked time.Duration
	for range 3 {
		mono := c.mono()
		raw, err := c.raw()
		if err != nil {
			return err
		}
		boot, err := c.boot()
		if err != nil {
			return err
		}
		took := c.mono() - mono
		if took < best {
			best, slewed, ahead, looked = took, raw-mono-c.since, boot-mono, boot
		}
		if took < 100*time.Microsecond {
			break
		}
	}
	c.slewed.Store(int64(slewed))
	c.offset.Store(int64(ahead + slewed))
	c.looked.Store(int64(looked))
	c.sampled.Store(int64(looked - ahead))
	return nil
}

type bootTimer struct {
	c     *systemClock
	at    time.Duration
	seq   uint64
	f     func()
	index int // the position in the heap, or -1 if removed
}

// AfterFunc calls f from the clock's goroutine once the clock has reached at.
func (c *systemClock) AfterFunc(at time.Duration, f func()) Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seq++
	t := &bootTimer{c: c, at: at, seq: c.seq, f: f}
	heap.Push(&c.pending, t)
	if t.index == 0 {
		c.armLocked()
	}
	return t
}

// Stop cancels the timer.
func (t *bootTimer) Stop() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	if t.index < 0 {
		return false
	}
	heap.Remove(&t.c.pending, t.index)
	if len(t.c.pending) > 0 && t.c.pending[0].at != t.c.armed {
		t.c.armLocked() // Otherwise the process would wake for nothing.
	}
	return true
}

// armLocked sets the timerfd to the earliest deadline. A deadline that has passed fires at once.
func (c *systemClock) armLocked() {
	if len(c.pending) == 0 {
		return
	}
	c.armed = c.pending[0].at
	at := c.armed
	// The timerfd follows the slewed clock, which may begin to run 10% slow at any time. A long wait
	// therefore ends early, and the rest is measured again.
	if now := c.Now(); at > now+refresh {
		at = now + min((at-now)/8*7, time.Second)
	}
	at = max(at-time.Duration(c.slewed.Load()), 1) // by the boot clock; 0 would disarm
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}
	raw, err := c.fd.SyscallConn()
	if err != nil {
		return // closed
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.TimerfdSettime(int(fd), unix.TFD_TIMER_ABSTIME, &spec, nil)
	})
}

func (c *systemClock) timerLoop() {
	defer c.wg.Done()
	var buf [8]byte
	for {
		if _, err := c.fd.Read(buf[:]); err != nil {
			if errors.Is(err, unix.EINTR) || errors.Is(err, unix.ECANCELED) {
				continue
			}
			return
		}
		for _, f := range c.due() {
			f()
		}
	}
}

func (c *systemClock) due() []func() {
	now := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	var fs []func()
	for len(c.pending) > 0 && c.pending[0].at <= now {
		fs = append(fs, heap.Pop(&c.pending).(*bootTimer).f)
	}
	c.armLocked()
	return fs
}

// Close stops the clock's goroutine; timers that are still pending never fire.
func (c *systemClock) Close() error {
	var err error
	c.once.Do(func() {
		err = c.fd.Close()
		c.wg.Wait()
	})
	return err
}

type timerHeap []*bootTimer

func (h timerHeap) Len() int { return len(h) }
func (h timerHeap) Less(i, j int) bool {
	if h[i].at != h[j].at {
		return h[i].at < h[j].at
	}
	return h[i].seq < h[j].seq
}
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}
func (h *timerHeap) Push(x any) {
	t := x.(*bootTimer)
	t.index = len(*h)
	*h = append(*h, t)
}
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	t.index = -1
	return t
}
