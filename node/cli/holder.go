package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cli/internal/supervise"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// abandonTimeout limits the last calls after a signal or --timeout, or if the command has not run.
// The user may be waiting for Ctrl-C to take effect.
const abandonTimeout = 2 * time.Second

var errLeftovers = errors.New("the command left processes running in the background, and they were terminated")

// An attemptFunc acquires a hold in a session's view of the shard, and calls h.execute.
type attemptFunc func(h *holder, shard *node.Shard) error

// A holder is one execution of lock or once.
type holder struct {
	*run
	flags      *holdFlags
	path       string // of the user's command
	supervisor *supervise.Supervisor
	guest      *guest
	key        string // see holdKey

	session   *node.Session // of the current attempt
	waitUntil time.Time     // zero without a limit
	executed  bool          // the command may have started, so there is no further attempt
	warnings  []string      // printed after the output of the command
}

// hold makes attempts until one executes the command or fails.
func (h *holder) hold(attempt attemptFunc) error {
	if err := h.open(); err != nil {
		return h.classify(err)
	}
	shard := h.guest.Shard(cmp.Or(h.flags.where.ShardKey, h.arg(0)))
	if h.flags.where.Shard != 0 {
		shard = h.guest.ShardAt(h.flags.where.Shard)
	}
	err := h.openSession(shard, h.flags.connectTimeout)
	h.key = h.holdKey(shard)
	if h.limitsWait() || h.nested() {
		h.waitUntil = time.Now().Add(h.flags.wait)
	}
	// A nested call would wait for its own enclosing command, so it fails at once. The exception is a
	// shared lock, which can still be granted if the writer ahead of it gives up.
	if shared, _ := h.cmd.Flags().GetBool("shared"); h.nested() && !shared {
		h.waitUntil = time.Now()
	}
	for err == nil {
		err = attempt(h, shard.In(h.session))
		h.closeSession()
		if h.executed || !errors.Is(err, node.ErrLost) {
			break
		}
		// A pause or an outage cost the place in the queue, which is no reason to give up.
		err = h.openSession(shard, h.waitLeft())
	}
	if isHeld(err) && h.nested() {
		err = h.explainNested(err)
	}
	return h.classify(err)
}

func (h *holder) limitsWait() bool { return h.flags.noWait || h.cmd.Flags().Changed("wait") }

// isHeld reports whether the name has another holder. Jobs that are held after a restore need an
// operator instead.
func isHeld(err error) bool { return errors.Is(err, node.ErrHeld) && !errors.Is(err, node.ErrJobsHeld) }

// open checks all that can be checked without the cluster, and starts the watchdog and the guest.
func (h *holder) open() error {
	config, err := h.flags.Load(h.input())
	config.Logger = h.flags.Logger(h.cmd.ErrOrStderr(), h.json)
	switch {
	case err != nil:
		return err
	case h.flags.connectTimeout <= 0:
		return fmt.Errorf("--connect-timeout %v: give a positive duration", h.flags.connectTimeout)
	case h.timeout < 0:
		return fmt.Errorf("--timeout %v is negative", h.timeout)
	case h.timeout > 0:
		ctx, cancel := context.WithTimeoutCause(h.ctx, h.timeout, &exitError{exitTimeout, fmt.Errorf("--timeout %v has passed", h.timeout)})
		h.ctx = ctx
		h.atEnd(cancel)
	}
	// Like a shell, accept a command from a relative directory that the user has put in PATH.
	h.path, err = exec.LookPath(h.arg(1))
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return cannotRun(err)
	}
	supervisor, ctx, err := supervise.New(h.ctx, supervise.Streams{In: h.cmd.InOrStdin(), Out: h.cmd.OutOrStdout(), Err: h.cmd.ErrOrStderr()})
	if err != nil {
		return err
	}
	h.supervisor, h.ctx = supervisor, ctx
	h.atEnd(func() {
		supervisor.Close() // The command's output is complete only now.
		for _, w := range h.warnings {
			h.log.line("Warning: %v", w)
		}
	})
	// A job's run stays held for its TTL, so keep trying to record the result for that long.
	config.RequestTimeout = max(h.flags.ttl, 10*time.Second)
	h.guest, err = openGuest(h.ctx, config)
	if err != nil {
		return h.flags.Explain(err)
	}
	h.atEnd(func() { h.guest.Close() })
	return nil
}

// openSession opens the session of an attempt. A limit of zero means none.
func (h *holder) openSession(shard *node.Shard, limit time.Duration) (err error) {
	ctx := h.ctx
	if limit > 0 {
		limit = max(limit, h.flags.connectTimeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	for {
		h.session, err = shard.Session(ctx, h.flags.ttl)
		switch {
		case h.guest.Err() != nil:
			return h.flags.Explain(h.guest.Err())
		case err != nil && ctx.Err() != nil:
			return h.guest.unreachable(limit, err)
		case !errors.Is(err, node.ErrNoQuorum):
			return err
		}
	}
}

// closeSession releases the hold or the place in the queue, without a lock-delay.
func (h *holder) closeSession() {
	limit := abandonTimeout
	if h.executed {
		limit = min(h.flags.ttl, h.flags.connectTimeout)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(h.ctx), limit)
	defer cancel()
	if err := h.session.Close(ctx); err != nil && h.executed && !errors.Is(err, node.ErrLost) {
		h.warnings = append(h.warnings, "the cluster did not confirm the release, so the name may stay held until its session expires.")
	}
}

// waitLeft returns the value for the option Wait, in which zero means no limit.
func (h *holder) waitLeft() time.Duration {
	if h.waitUntil.IsZero() {
		return 0
	}
	return max(time.Until(h.waitUntil), time.Nanosecond)
}

func (h *holder) lockDelay() time.Duration {
	return supervise.LockDelay(h.flags.ttl, h.flags.killAfter)
}

// execute runs the user's command. It returns nil only if the command exited with 0 under the hold.
func (h *holder) execute(hold node.Hold, env ...string) error {
	h.executed = true
	mark := fmt.Sprintf("%s%d;", h.key, uint64(hold.Token()))
	command := supervise.Command{
		Path: h.path, Args: h.args[1:], KillAfter: h.flags.killAfter, Mark: mark, Witness: h.flags.strict || h.cmd.Name() == "once",
		Env: append(env, fmt.Sprintf("OARLOCK_FENCING_TOKEN=%d", uint64(hold.Token())), holdsVariable+"="+os.Getenv(holdsVariable)+mark),
	}
	result, err := h.supervisor.Run(hold.Context(h.ctx), command, func() time.Duration { return bridge.Remaining(h.session) })
	// Recording a job ignores the context, and may take the whole TTL while the cluster is down.
	stop := context.AfterFunc(h.ctx, func() {
		select {
		case <-time.After(abandonTimeout):
			h.guest.Close()
		case <-h.guest.Done():
		}
	})
	h.atEnd(func() { stop() })
	if result.Leftovers && result.Code != 0 {
		h.warnings = append(h.warnings, errLeftovers.Error()+".")
	}
	switch {
	case errors.Is(err, supervise.ErrStart):
		return cannotRun(err)
	case err != nil:
		h.guest.Close() // Some processes may remain, so send no release and let the lock-delay apply.
		return &exitError{exitFailed, err}
	case result.Terminated && h.ctx.Err() != nil:
		return context.Cause(h.ctx)
	case result.Terminated:
		return &exitError{int(h.flags.lostCode), fmt.Errorf("the hold on %q was lost, so the command was terminated", h.arg(0))}
	case result.Code != 0:
		return &exitError{code: result.Code}
	}
	return h.checkFinished(result)
}

// checkFinished looks for signs that a command left work unfinished although it exited with 0. Such
// a sign is an error with --strict, and otherwise a warning.
func (h *holder) checkFinished(result supervise.Result) error {
	var doubts []*exitError
	if result.Signal != 0 {
		signal := &supervise.SignalError{Signal: result.Signal}
		doubts = append(doubts, &exitError{signal.Code(), fmt.Errorf("the command %w, so its work may be unfinished", signal)})
	}
	if result.Leftovers {
		doubts = append(doubts, &exitError{exitLeftovers, errLeftovers})
	}
	if result.LateFailure {
		doubts = append(doubts, &exitError{exitLeftovers, errors.New("a background process failed after the command had exited")})
	}
	for _, doubt := range doubts {
		if h.flags.strict {
			return doubt
		}
		h.warnings = append(h.warnings, doubt.Error()+". Without --strict, this counts as a success.")
	}
	return nil
}

// classify gives an error its exit code.
func (h *holder) classify(err error) error {
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit
	}
	switch signal, signaled := errors.AsType[*supervise.SignalError](context.Cause(h.ctx)); {
	case err == nil:
		return nil
	case signaled:
		return &exitError{signal.Code(), fmt.Errorf("%w before the command started", signal)}
	case h.ctx.Err() != nil:
		return context.Cause(h.ctx)
	case isHeld(err):
		return &exitError{int(h.flags.heldCode), err}
	}
	return err
}

func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &exitError{exitNotFound, err}
	}
	return &exitError{exitCannotRun, err}
}
