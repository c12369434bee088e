package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// heartbeat is how often a watch sends an empty line, which keeps proxies from closing it, and
	// checks the sender's permission again.
	heartbeat = 15 * time.Second
	// writePatience is how long a client may refuse to read a stream.
	writePatience = time.Minute
)

// A Change is one event of a watch; see [node.Event]. Revisions count separately in each shard.
type Change struct {
	Type     string        `json:"type"` // put, delete, synced or progress
	Shard    int           `json:"shard"`
	Revision node.Revision `json:"revision,string"`
	Record   *Record       `json:"record,omitempty"` // of a delete, only the key counts
	Prev     *Record       `json:"prev,omitempty"`
	At       time.Time     `json:"at,omitzero"`
	More     bool          `json:"more,omitempty"`
	Listed   bool          `json:"listed,omitempty"`
}

// A WatchQuery selects the changes of [Client.Watch]; see [node.WatchOptions].
type WatchQuery struct {
	Where
	Prefix            string
	From              node.Revision // needs a shard
	Initial, Progress bool
}

// Watch yields the changes of records until ctx ends or the connection fails, and yields that error
// last. It does not reconnect.
func (c *Client) Watch(ctx context.Context, q WatchQuery) iter.Seq2[Change, error] {
	query := q.values("prefix", q.Prefix, "from", strconv.FormatUint(uint64(q.From), 10),
		"initial", strconv.FormatBool(q.Initial), "progress", strconv.FormatBool(q.Progress))
	return func(yield func(Change, error) bool) {
		resp, err := c.open(ctx, http.MethodGet, "watch", query, nil, "application/x-ndjson")
		if err != nil {
			yield(Change{}, err)
			return
		}
		defer resp.Body.Close()
		for lines := json.NewDecoder(resp.Body); ; {
			var line struct {
				Change
				Error *Error `json:"error"`
			}
			err := lines.Decode(&line)
			switch {
			case ctx.Err() != nil:
				err = context.Cause(ctx)
			case errors.Is(err, io.EOF):
				err = io.ErrUnexpectedEOF
			case err == nil && line.Error != nil:
				err = line.Error
			}
			if err != nil {
				yield(Change{}, fmt.Errorf("watch: %w", err))
				return
			}
			if !yield(line.Change, nil) {
				return
			}
		}
	}
}

// watch streams one JSON object per line. Every change after the response's header is delivered.
func (c *call) watch() error {
	shards, prefix := c.selectedShards(), c.query.Get("prefix")
	o := node.WatchOptions{From: node.Revision(c.number("from")), Initial: c.flag("initial"), Progress: c.flag("progress")}
	if o.From != 0 && (len(shards) > 1 || o.Initial) {
		c.reject("from", "a revision needs shard or shard_key, and cannot be combined with initial")
	}
	if c.err != nil {
		return c.err
	}
	starts, err := c.watchStarts(shards, o)
	if err != nil {
		return err
	}

	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, stop := context.WithCancelCause(c.ctx())
	defer stop(nil)
	changes := make(chan Change)
	for i, s := range shards {
		watches.Go(func() { // Stops when ctx ends.
			for e, err := range s.Watch(ctx, prefix, &starts[i]) {
				if err != nil {
					stop(fmt.Errorf("shard %d: %w", s.ID(), err))
					return
				}
				select {
				case changes <- changeOf(s.ID(), e):
				case <-ctx.Done():
				}
			}
		})
	}
	return c.streamChanges(ctx, changes)
}

// watchStarts checks the prefix and that every shard answers, and fixes the revision at which its watch begins.
func (c *call) watchStarts(shards []*node.Shard, o node.WatchOptions) ([]node.WatchOptions, error) {
	starts, errs := syncx.TryMap(shards, func(s *node.Shard) (node.WatchOptions, error) {
		start := o
		list, err := s.List(c.ctx(), c.query.Get("prefix"), &node.ListOptions{Limit: 1, KeysOnly: true})
		if err == nil && o.From == 0 && !o.Initial {
			start.From = list.Revision + 1
		}
		return start, err
	})
	return starts, cmp.Or(errs...)
}

func (c *call) streamChanges(ctx context.Context, changes <-chan Change) error {
	out := &stream{c: c, contentType: "application/x-ndjson"}
	ticker := time.NewTicker(heartbeat)
	defer ticker.Stop()
	for line := []byte(nil); ; {
		_, err := out.Write(append(line, '\n'))
		if err != nil {
			return err
		}
		select {
		case change := <-changes:
			line, err = marshal(change)
		case <-ticker.C:
			line, err = nil, c.admit(PermRead)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if err != nil {
			line, _ = marshal(errorBody{errorOf(err)}) // Strings always encode.
			_, _ = out.Write(append(line, '\n'))       // An error means that the client is gone.
			return err
		}
	}
}

func changeOf(shard int, e node.Event) Change {
	change := Change{Type: e.Type.String(), Shard: shard, Revision: e.Revision, At: e.At, More: e.More, Listed: e.Listed}
	if e.Record.Key != "" {
		change.Record = new(recordOf(shard, e.Record, e.Type == node.EventPut))
	}
	if e.Prev.Key != "" {
		change.Prev = new(recordOf(shard, e.Prev, true))
	}
	return change
}

// A stream writes a response of unlimited duration. Its first write begins the response.
type stream struct {
	c           *call
	contentType string
	fileName    string // makes the response a download
}

func (s *stream) Write(b []byte) (int, error) {
	w := s.c.w
	if !s.c.streaming {
		s.c.streaming = true
		w.Header().Set("Content-Type", s.contentType)
		w.Header().Set("X-Accel-Buffering", "no")
		if s.fileName != "" {
			w.Header().Set("Content-Disposition", "attachment; filename="+s.fileName)
		}
	}
	// Middleware may hide deadlines and flushing. The stream still works then, with delays.
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(writePatience))
	n, err := w.Write(b)
	_ = control.Flush()
	_ = control.SetWriteDeadline(time.Time{})
	return n, err
}
