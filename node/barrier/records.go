package barrier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
)

// ErrBroken means that another participant failed, gave up or died before its work was done.
var ErrBroken = errors.New("barrier is broken")

const (
	keyPrefix = "oarlock/barrier/"
	maxName   = 200 // bytes
	version   = 1   // of the records' format

	retryDelay = 100 * time.Millisecond // after a call that did not reach the shard
)

// record is the stored value of every key of this package.
type record struct {
	Version int    `json:"v"`
	Node    string `json:"node"` // name of the writer, for error messages

	// The remaining stored fields belong to Double.
	Parties int      `json:"parties,omitzero"`
	Round   []string `json:"round,omitzero"` // keys of the participants that start together
	Done    bool     `json:"done,omitzero"`

	created node.Revision
}

// A space is the set of records of one barrier or latch. Keys are relative to its prefix.
type space struct {
	shard  *node.Shard
	node   *node.Node
	prefix string
}

func newSpace(n *node.Node, kind, name string) (space, error) {
	if n == nil {
		return space{}, invalid("node", nil, "pass the result of node.Open")
	}
	prefix := keyPrefix + kind + "/" + url.PathEscape(name) + "/"
	return space{shard: n.Shard(name), node: n, prefix: prefix}, checkName("name", name)
}

// inSession calls fn with a space whose ephemeral records last until fn returns or the process
// dies. The context of fn ends if the session is lost.
func (s space) inSession(ctx context.Context, fn func(context.Context, space, node.Token) error) error {
	session, err := s.shard.Session(ctx, 0)
	for retry(ctx, err) {
		session, err = s.shard.Session(ctx, 0)
	}
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = session.Close(ctx) // after an error, the node closes it in the background
	}()
	s.shard = s.shard.In(session)
	return fn(session.Context(ctx), s, session.Token())
}

func (s space) put(ctx context.Context, key string, r record, ephemeral bool) error {
	r.Version, r.Node = version, s.node.Name()
	value, err := json.Marshal(r)
	if err == nil {
		_, err = s.shard.Put(ctx, s.prefix+key, value, &node.PutOptions{Ephemeral: ephemeral})
	}
	return err
}

// count returns the number of records. Unlike follow, it gives up after Config.RequestTimeout.
func (s space) count(ctx context.Context) (n int, err error) {
	list, err := s.shard.List(ctx, s.prefix, nil)
	if err != nil {
		return 0, err
	}
	for rec, err := range list.All() {
		if err == nil {
			_, err = decode(rec)
		}
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}

// await is like follow, but also waits while the node is at its limit of watches.
func (s space) await(ctx context.Context, check func(map[string]record) (bool, error)) error {
	for started := false; ; {
		err := s.follow(ctx, func(records map[string]record) (bool, error) {
			started = true
			return check(records)
		})
		if started || !retry(ctx, err) {
			return err
		}
	}
}

// retry reports whether a call that returned err should be repeated, and pauses if so. If ctx ends
// during the pause, the repeated call returns its cause.
func retry(ctx context.Context, err error) bool {
	unreachable := errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrOverloaded)
	if !unreachable || errors.Is(err, node.ErrClosed) || ctx.Err() != nil {
		return false
	}
	select {
	case <-time.After(retryDelay):
	case <-ctx.Done():
	}
	return true
}

// follow calls check with the current records, and again after each change, until check returns
// true or an error. Every follower sees the same changes in the same order.
func (s space) follow(ctx context.Context, check func(map[string]record) (bool, error)) error {
	records := map[string]record{}
	var seen node.Revision
	for event, err := range s.shard.Watch(ctx, s.prefix, &node.WatchOptions{Initial: true}) {
		if err != nil {
			return s.brokenIfRecovered(ctx, err, seen)
		}
		seen = event.Revision
		key := strings.TrimPrefix(event.Record.Key, s.prefix)
		switch event.Type {
		case node.EventPut:
			records[key], err = decode(event.Record)
			if err != nil {
				return err
			}
		case node.EventDelete:
			delete(records, key)
		}
		if event.Listed && event.Type != node.EventSynced {
			continue
		}
		if done, err := check(records); done || err != nil {
			return err
		}
	}
	return node.ErrClosed // not reached: a watch ends with an error
}

// brokenIfRecovered adds ErrBroken to the error of a watch that a recovery has ended. The participants
// have lost their sessions then. A new listing would mislead, because a lost barrier looks open.
func (s space) brokenIfRecovered(ctx context.Context, cause error, seen node.Revision) error {
	if !errors.Is(cause, node.ErrCompacted) {
		return cause
	}
	recovery, err := definitions.LastRecovery(ctx, s.node, s.shard)
	if err != nil || recovery <= seen {
		return cause
	}
	return fmt.Errorf("%w: its shard was recovered: %w", ErrBroken, cause)
}

func decode(rec node.Record) (record, error) {
	r := record{created: rec.Create}
	err := json.Unmarshal(rec.Value, &r)
	if err == nil && r.Version != version {
		err = fmt.Errorf("format version is %d, but this release reads %d", r.Version, version)
	}
	if err != nil {
		return r, fmt.Errorf("record %q: %w: %w", rec.Key, node.ErrBadValue, err)
	}
	return r, nil
}

func checkName(field, name string) error {
	if name == "" || len(name) > maxName {
		return invalid(field, fmt.Sprintf("%q", name), "use 1 to 200 bytes")
	}
	return nil
}

// invalid returns the error for a bad argument.
func invalid(field string, value any, remedy string) error {
	return fmt.Errorf("%w: %s = %v: %s", node.ErrInvalid, field, value, remedy)
}

// describe names the operation in err, which may be nil.
func describe(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %q: %w", operation, name, err)
}
