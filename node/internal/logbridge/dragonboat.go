package logbridge

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/logger"
)

// process routes all of dragonboat's log lines. It is a package variable because dragonboat has one
// logger factory per process, which can be set only once, while nodes come and go.
var process router

// Attach sends dragonboat's log lines to l until detach is called. Calling detach again is
// harmless. dragonboat does not say which NodeHost a line is about, so every attached logger gets
// every line. If another part of the program set dragonboat's logger first, the lines go there, and
// l gets one warning.
//
// l may block. dragonboat waits for l only before a panic, and detach waits for the queued lines.
// Both give up after a second.
//
// dragonboat's Info lines describe its internals, so the lower levels move down a step: Debug
// becomes Trace and Info becomes Debug. Warnings of its raft package describe ordinary elections
// and become Debug. Panicf logs an Error with the prefix "panic: " and then panics, because
// dragonboat assumes that it does not return. Callers of dragonboat recover where they can.
func Attach(l hclog.Logger) (detach func()) { return AttachHere(l, nil) }

// AttachHere is like Attach, but l gets only the lines of goroutines in which here returns true. A
// nil here accepts all lines.
func AttachHere(l hclog.Logger, here func() bool) (detach func()) {
	if !process.install(logger.SetLoggerFactory) {
		l.Warn("another part of the program has set the Raft library's logger; its messages go there")
	}
	return process.add(l.Named("raft"), here)
}

// A router passes log lines to the attached loggers.
type router struct {
	once    sync.Once
	refused bool // set inside once

	mu    sync.Mutex // serialises changes of sinks
	sinks atomic.Pointer[[]*sink]
}

// A sink is an attached logger. It has a queue separate from its node's, because the workers of
// other nodes log to it too.
type sink struct {
	hclog.Logger // writes through lines
	lines        Lines
	direct       hclog.Logger
	here         func() bool // nil: always true
}

// accepts reports whether the sink takes the calling goroutine's lines. IsError excludes the null
// logger, which has no level.
func (s *sink) accepts() bool { return s.IsError() && (s.here == nil || s.here()) }

// install sets the process's logger factory on the first call. It reports whether the factory in
// use is ours.
func (r *router) install(set func(logger.Factory)) bool {
	r.once.Do(func() {
		defer func() { // set panics if a factory is already set
			r.refused = recover() != nil
		}()
		set(func(pkg string) logger.ILogger {
			d := &dragonboatLogger{router: r, pkg: pkg}
			d.SetLevel(logger.DEBUG)
			return d
		})
	})
	return !r.refused
}

func (r *router) add(l hclog.Logger, here func() bool) (remove func()) {
	s := &sink{direct: l, here: here}
	s.Logger = s.lines.Logger(l)
	r.change(func(all []*sink) []*sink { return append(all, s) })
	return func() {
		r.change(func(all []*sink) []*sink {
			return slices.DeleteFunc(all, func(x *sink) bool { return x == s })
		})
		s.lines.Wait()
	}
}

func (r *router) change(edit func([]*sink) []*sink) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := edit(slices.Clone(r.attached()))
	r.sinks.Store(&all)
}

func (r *router) attached() []*sink {
	if all := r.sinks.Load(); all != nil {
		return *all
	}
	return nil
}

// log formats the line only if a sink accepts its level.
func (r *router) log(level hclog.Level, pkg, format string, args []any) {
	text := ""
	for _, s := range r.attached() {
		if level < s.GetLevel() || !s.accepts() {
			continue
		}
		if text == "" {
			text = fmt.Sprintf(format, args...)
		}
		s.Log(level, text, "pkg", pkg)
	}
}

// logSync logs an error after which the process may exit. It returns when the line is written, or
// after flushTimeout. It bypasses the queues and does not poll: the caller may hold locks, and
// virtual time cannot advance while other goroutines wait for those locks.
func (r *router) logSync(text, pkg string) {
	all := slices.DeleteFunc(slices.Clone(r.attached()), func(s *sink) bool { return !s.accepts() })
	written := make(chan struct{}, len(all))
	for _, s := range all {
		go func() { // stops when the logger returns; logSync waits up to flushTimeout
			s.direct.Error(text, "pkg", pkg)
			written <- struct{}{}
		}()
	}
	limit := time.After(flushTimeout)
	for range all {
		select {
		case <-written:
		case <-limit:
			return
		}
	}
}

// dragonboatLogger is the logger of one package of dragonboat.
type dragonboatLogger struct {
	router *router
	pkg    string
	limit  atomic.Int32 // a logger.LogLevel; lines above it are dropped
}

var _ logger.ILogger = (*dragonboatLogger)(nil)

func (d *dragonboatLogger) SetLevel(l logger.LogLevel) { d.limit.Store(int32(l)) }

func (d *dragonboatLogger) Debugf(format string, args ...any) {
	d.log(logger.DEBUG, hclog.Trace, format, args)
}

func (d *dragonboatLogger) Infof(format string, args ...any) {
	d.log(logger.INFO, hclog.Debug, format, args)
}

func (d *dragonboatLogger) Warningf(format string, args ...any) {
	level := hclog.Warn
	switch {
	case d.pkg == "raft":
		level = hclog.Debug
	case d.pkg == "config" && (strings.HasPrefix(format, "mutual TLS disabled") || strings.HasPrefix(format, "ElectionRTT is not")):
		// The first is about dragonboat's own transport, which ours replaces. The second is about
		// a deliberate setting; see raft.Host.
		level = hclog.Debug
	case strings.HasPrefix(format, "processSnapshot failed"): // see Errorf
		level = hclog.Debug
	case strings.Contains(format, "LocalTick msgs in one batch"), strings.Contains(format, "ignored new snapshot req"),
		strings.Contains(format, "ignored task.StreamSnapshot"), strings.Contains(format, "is not ready to stream snapshot"):
		// These are effects of a busy process or a slow disk, which the node reports by name.
		level = hclog.Debug
	case strings.HasPrefix(format, "dropped an incoming message"):
		// Raft resends the message, and a slow disk causes very many of these lines.
		level = hclog.Debug
	case strings.HasPrefix(format, "removing unclaimed chunks"), strings.HasPrefix(format, "dropped an invalid snapshot"):
		// This is how raftnet discards an interrupted snapshot. The sender of an invalid snapshot
		// logs the rejection.
		level = hclog.Debug
	}
	d.log(logger.WARNING, level, format, args)
}

func (d *dragonboatLogger) Errorf(format string, args ...any) {
	level := hclog.Error
	if strings.HasPrefix(format, "streaming snapshot chunk") || strings.HasPrefix(format, "snapshot chunk processing failed") {
		// The transfer is retried every second or two, possibly for days if a disk is full.
		// raftnet logs the cause at a lower rate.
		level = hclog.Debug
	}
	d.log(logger.ERROR, level, format, args)
}

// Panicf logs and panics. dragonboat assumes that it does not return.
func (d *dragonboatLogger) Panicf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	d.router.logSync("panic: "+text, d.pkg)
	panic(text)
}

func (d *dragonboatLogger) log(theirs logger.LogLevel, ours hclog.Level, format string, args []any) {
	if int32(theirs) <= d.limit.Load() {
		d.router.log(ours, d.pkg, format, args)
	}
}
