package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	defaultInterval = time.Second
	defaultRise     = 2
	defaultFall     = 3
	defaultLinger   = 2 * time.Second

	// retryInterval is the least time between the starts of two attempts that need the cluster.
	retryInterval = 500 * time.Millisecond
)

// RegisterOptions are the options of Register. Nil means the defaults.
type RegisterOptions struct {
	// TTL is how long the instance stays listed after its process dies: 1 s to 1 h, and at least
	// Config.ElectionTimeout. Zero means Config.SessionTTL.
	TTL time.Duration
	// Linger is how long Register waits after delisting before it returns, so that clients hear of
	// the change while the instance still serves. Zero means 2 s.
	Linger time.Duration

	// Check returns nil if the instance is healthy; see HTTPCheck and TCPCheck. Calls never overlap.
	// Without a Check the instance is always healthy.
	Check func(context.Context) error
	// Interval is the time between the starts of two checks. Zero means 1 s.
	Interval time.Duration
	// Timeout fails a check that takes longer, even if it ignores its context. Register does not
	// wait for such a check before it returns. Zero means Interval.
	Timeout time.Duration
	// Rise is how many checks in a row must pass to list the instance, also at first. Zero means 2.
	Rise int
	// Fall is how many checks in a row must fail to delist the instance. Zero means 3.
	Fall int

	// OnChange, if set, is called when the instance is listed, and with the reason when it is
	// delisted or its session is lost. It is also called with the first error that keeps a new
	// instance from being listed. It runs on the goroutine of Register and must not block.
	OnChange func(listed bool, reason error)
}

func (o RegisterOptions) validate() error {
	var errs []error
	if o.TTL != 0 && (o.TTL < time.Second || o.TTL > time.Hour) {
		errs = append(errs, invalid("RegisterOptions.TTL", o.TTL, "give 1s to 1h, or zero for Config.SessionTTL"))
	}
	return errors.Join(append(errs,
		notNegative("RegisterOptions.Linger", o.Linger),
		notNegative("RegisterOptions.Interval", o.Interval),
		notNegative("RegisterOptions.Timeout", o.Timeout),
		notNegative("RegisterOptions.Rise", o.Rise),
		notNegative("RegisterOptions.Fall", o.Fall),
	)...)
}

func (o RegisterOptions) withDefaults() RegisterOptions {
	o.Linger = cmp.Or(o.Linger, defaultLinger)
	o.Interval = cmp.Or(o.Interval, defaultInterval)
	o.Timeout = cmp.Or(o.Timeout, o.Interval)
	o.Rise = cmp.Or(o.Rise, defaultRise)
	o.Fall = cmp.Or(o.Fall, defaultFall)
	return o
}

// Register lists s while it is healthy, until ctx ends or the node stops. It waits for a quorum as
// long as necessary, and registers again after a lost session. It writes to the cluster only when
// the instance is listed or delisted.
//
// When ctx ends, Register delists the instance, waits for RegisterOptions.Linger and returns the
// cause of ctx. Stop the server and the node after that. Without a quorum, delisting gives up
// after Config.RequestTimeout and its error is joined to the result; the registration then ends
// with its session. Other errors are node.ErrInvalid and node.ErrClosed.
//
// node.Node.HandOver ends Register in the same way, with node.ErrClosed, and waits for it. A service
// on package app is therefore delisted before its server stops.
func Register(ctx context.Context, n *node.Node, s Service, opts *RegisterOptions) error {
	o := *cmp.Or(opts, &RegisterOptions{})
	if err := errors.Join(validateNode(n), s.validate(), o.validate()); err != nil {
		return fmt.Errorf("register %s: %w", quote(s.Name), err)
	}
	instance := newInstance(n, s)
	value, err := json.Marshal(instance)
	if err != nil {
		return fmt.Errorf("register %q: %w", s.Name, err)
	}
	r := &registrar{rt: bridge.Of(n).Runtime, shard: n.Shard(s.Name), name: s.Name, value: value, opts: o.withDefaults(), reporter: newReporter(n, instance)}

	running, cancel := context.WithCancelCause(base.InBackground(ctx))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { // stops with the node or with ctx
		select {
		case <-n.Done():
			cancel(fmt.Errorf("register %q: %w", s.Name, errors.Join(node.ErrClosed, n.Err())))
		case <-running.Done():
		}
	})

	returned := make(chan struct{})
	remove, err := bridge.OnHandOver(n, func(limit context.Context) error {
		cancel(fmt.Errorf("register %q: %w", s.Name, node.ErrClosed))
		select {
		case <-returned:
		case <-limit.Done():
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("register %q: %w", s.Name, err)
	}
	defer remove()

	work := base.Work{Kind: base.WorkCheck, Name: s.Name}
	bridge.WorkBegins(ctx, n, work)
	err = r.run(running)
	time.Sleep(time.Until(r.delistedAt.Add(r.opts.Linger)))
	close(returned) // The hand-over must not wait for WorkEnded.
	err = bridge.WorkEnded(ctx, n, work, fmt.Sprintf("the registration of service %q", s.Name), err)
	if r.delistErr != nil {
		return errors.Join(err, fmt.Errorf("delist %q: %w", s.Name, r.delistErr))
	}
	return err
}

// A registrar is the state of one call of Register.
type registrar struct {
	rt       *base.Runtime
	shard    *node.Shard
	name     string
	value    []byte
	opts     RegisterOptions
	reporter *reporter

	reported, listed bool      // whether OnChange was called, and what it was told last
	delistedAt       time.Time // when the last session that may have had a record was closed
	delistErr        error     // why the cluster did not confirm that close
}

// run alternates between waiting for health and being listed.
func (r *registrar) run(ctx context.Context) error {
	defer r.reporter.post(nil)
	r.rt.Failures.Explain(base.WorkCheck, func(s base.FailureSummary) string {
		return fmt.Sprintf("the health check of service %q %s", s.Name, s.Fault())
	})
	attempts := r.rt.Failures.Attempts(base.Work{Kind: base.WorkCheck, Name: r.name})
	defer attempts.Reset()
	health := &monitor{opts: &r.opts, attempts: attempts, log: r.rt.Log.With("service", r.name)}
	for {
		err := health.awaitRise(ctx, func(err error) { r.report(false, err) })
		if err == nil {
			err = r.whileHealthy(ctx, health)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return fmt.Errorf("register %q: %w", r.name, err)
		}
	}
}

// whileHealthy keeps the instance listed until it is unhealthy or ctx ends. It returns only errors
// that another attempt cannot fix.
func (r *registrar) whileHealthy(ctx context.Context, health *monitor) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { cancel(health.awaitFall(ctx)) }) // stops when unhealthy, or with ctx

	for {
		next := time.Now().Add(retryInterval)
		err := r.holdSession(ctx)
		if ctx.Err() == nil && permanent(err) {
			return err
		}
		r.report(false, err)
		if !sleepUntil(ctx, next) {
			return nil
		}
	}
}

// holdSession lists the instance under a new session until ctx ends or the session is lost, and
// returns the reason. Closing the session removes the record, even after a write whose outcome is
// unknown.
func (r *registrar) holdSession(ctx context.Context) error {
	session, err := r.shard.Session(ctx, r.opts.TTL)
	if errors.Is(err, node.ErrInvalid) && ctx.Err() == nil {
		return fmt.Errorf("RegisterOptions.TTL: %w", err)
	} else if err != nil {
		return err
	}
	defer r.delist(ctx, session)

	key := recordKey(r.name, session.Token())
	if _, err := r.shard.In(session).Put(ctx, key, r.value, &node.PutOptions{Ephemeral: true}); err != nil {
		return err
	}
	r.report(true, nil)
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-session.Done():
		return fmt.Errorf("session ended: %w", cmp.Or(session.Check(), node.ErrLost))
	}
}

// delist closes the session. If that fails, the node keeps trying in the background.
func (r *registrar) delist(ctx context.Context, session *node.Session) {
	err := session.Close(context.WithoutCancel(ctx))
	if errors.Is(err, node.ErrLost) || errors.Is(err, node.ErrNotHeld) {
		err = nil // The session had ended already.
	}
	r.delistedAt, r.delistErr = time.Now(), err
}

// report keeps the reason for Unhealthy, and calls OnChange unless it would repeat the last state.
func (r *registrar) report(listed bool, reason error) {
	r.reporter.post(reason)
	if r.opts.OnChange == nil || r.reported && r.listed == listed {
		return
	}
	r.reported, r.listed = true, listed
	r.opts.OnChange(listed, reason)
}

// permanent reports whether repeating a call to the node would fail in the same way.
func permanent(err error) bool {
	return errors.Is(err, node.ErrClosed) || errors.Is(err, node.ErrRemoved) || errors.Is(err, node.ErrInvalid)
}

func notNegative[T int | time.Duration](field string, value T) error {
	if value < 0 {
		return invalid(field, value, "give a positive value, or zero for the default")
	}
	return nil
}
