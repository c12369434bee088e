package roster

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// retryInterval is the pause after a failed call to the cluster.
const retryInterval = 200 * time.Millisecond

// A Registrar keeps one worker registered with a record of type R, which is stored as JSON. All fields
// are required.
type Registrar[R comparable] struct {
	Membership *Membership
	Log        hclog.Logger
	Shard      *node.Shard
	Key        string // of the registration

	// Wanted returns the registration for a session. With a positive TTL, the record outlasts the
	// session by that time.
	Wanted func(session node.Token) (_ R, ttl time.Duration)
	// Seen returns the registration that the worker's watch shows, and the revision of that watch.
	Seen func() (R, node.Revision)
	// SeenChanged fires when the result of Seen may have changed.
	SeenChanged *syncx.Notifier
	// Watching ends when the watch stops for good. The worker then stops campaigning, because its
	// planner would freeze the plan for all workers.
	Watching context.Context

	Election string // of the planner
	// Plan runs while the worker leads, also after node.Node.HandOver. See node.Shard.Lead.
	Plan func(context.Context, *node.Leadership) error
	// CloseTimeout limits the wait for the end of a session, which then continues in the background.
	CloseTimeout func() time.Duration
}

// Run keeps the worker registered until ctx ends or the node stops. It then ends the registration.
func (r *Registrar[R]) Run(ctx context.Context) {
	for {
		err := r.holdSession(ctx)
		if ctx.Err() != nil || errors.Is(err, node.ErrClosed) || r.Watching.Err() != nil {
			return
		}
		r.Log.Warn("the worker is not registered", "err", err)
		if !syncx.Sleep(ctx, retryInterval) {
			return
		}
	}
}

// holdSession registers the worker and campaigns under a new session, until ctx ends or the session is
// lost.
func (r *Registrar[R]) holdSession(ctx context.Context) error {
	session, err := r.Shard.Session(ctx, 0)
	if err != nil {
		return err
	}
	defer r.endSession(ctx, session)
	ctx, cancel := context.WithCancel(session.Context(ctx))
	var planner sync.WaitGroup
	defer planner.Wait()
	defer cancel()

	var written node.Revision
	for ctx.Err() == nil {
		changed, outdated := r.SeenChanged.Next(), r.Membership.outdated.Next()
		wanted, ttl := r.Wanted(session.Token())
		switch seen, revision := r.Seen(); {
		case revision < written:
		case seen != wanted: // A late write of an earlier session may also have replaced the record.
			written, err = r.store(ctx, session, wanted, ttl)
			if errors.Is(err, node.ErrClosed) {
				return err
			}
			if err != nil && syncx.Sleep(ctx, retryInterval) {
				r.Log.Warn("cannot register the worker", "err", err)
			}
			continue
		case r.Membership.Session() != session:
			r.Membership.join(session)
			planner.Go(func() { r.campaign(ctx, session) }) // Stops when ctx ends.
		}
		select {
		case <-changed:
		case <-outdated:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (r *Registrar[R]) store(ctx context.Context, session *node.Session, record R, ttl time.Duration) (node.Revision, error) {
	value, err := json.Marshal(record)
	if err != nil {
		return 0, err
	}
	return r.Shard.In(session).Put(ctx, r.Key, value, &node.PutOptions{TTL: ttl, Ephemeral: ttl == 0})
}

func (r *Registrar[R]) campaign(ctx context.Context, session *node.Session) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.Watching, cancel)() // Runs at most once.
	err := r.Shard.In(session).Lead(ctx, r.Election, r.Plan)
	r.Log.Debug("the worker no longer campaigns for the planner", "err", err)
}

// endSession closes the session, which deletes a registration without a TTL.
func (r *Registrar[R]) endSession(ctx context.Context, session *node.Session) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.CloseTimeout())
	defer cancel()
	// The record is written again, so that its TTL counts from the end of the work.
	if record, ttl := r.Wanted(session.Token()); ttl > 0 {
		if _, err := r.store(ctx, session, record, ttl); err != nil {
			r.Log.Warn("cannot ask the other workers to wait for this worker's restart", "err", err)
		}
	}
	_ = session.Close(ctx) // After an error, the node closes the session in the background.
}
