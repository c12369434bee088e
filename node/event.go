package node

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/shard/query"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// An EventType identifies the kind of an [Event].
type EventType uint8

// The event types.
const (
	// EventPut reports that a record was written. Record is the new record, and Prev is the
	// previous one, if any.
	EventPut EventType = iota + 1
	// EventDelete reports that a record was removed. Record holds its key, and Prev is the removed
	// record.
	EventDelete
	// EventSynced reports that the listing requested by Initial or Relist is complete. The listing
	// shows the state at Revision.
	EventSynced
	EventProgress // EventProgress reports that every change up to Revision has been delivered.
)

// String returns the name of the event type.
func (t EventType) String() string {
	switch t {
	case EventPut:
		return "put"
	case EventDelete:
		return "delete"
	case EventSynced:
		return "synced"
	case EventProgress:
		return "progress"
	}
	return fmt.Sprintf("EventType(%d)", uint8(t))
}

// An Event is one change to a record, or a marker in a stream of changes. The changes of one
// transaction share a revision and are delivered consecutively.
//
// Prev is the zero [Record] if there was no previous record, and in the events of a listing. At is
// the time of the change by the owner's wall clock, or zero if unknown. It is for display only.
//
// More means that further events with the same revision may follow. Listed means that the event
// belongs to a listing requested by Initial or Relist. Such a listing shows the state at Revision
// and ends with [EventSynced].
//
// To resume a watch later through [WatchOptions.From], store:
//
//   - nothing after an event with Listed;
//   - Revision after an event with More;
//   - Revision+1 after any other event.
type Event struct {
	Type         EventType
	Revision     Revision
	Record, Prev Record
	At           time.Time
	More         bool
	Listed       bool
}

func eventOf(c *wire.Change) Event {
	e := Event{Type: EventPut, Revision: Revision(c.GetRevision()), Record: recordOf(c.GetRecord())}
	if c.GetDeleted() {
		e.Type = EventDelete
	}
	if c.GetPrev() != nil {
		e.Prev = recordOf(c.GetPrev())
	}
	if c.GetAt() != 0 {
		e.At = time.Unix(0, c.GetAt())
	}
	return e
}

// History yields the retained changes of key, newest first, and so gives its former values. The
// first page is read at the shard's owner, so the result includes every change that was
// acknowledged before the call.
//
// An error ends the sequence. It matches [ErrNoQuorum], [ErrTooLarge], [ErrInvalid] or [ErrClosed].
func (s *Shard) History(ctx context.Context, key string) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		if err := checkKey("history", key); err != nil {
			yield(Event{}, err)
			return
		}
		for before := uint64(0); ; {
			page, err := s.fetchHistoryPage(ctx, &wire.Former{Key: []byte(key), Before: before, Limit: query.HistoryPage})
			if err != nil {
				yield(Event{}, err)
				return
			}
			for _, c := range page.GetChanges() {
				if !yield(eventOf(c), nil) {
					return
				}
			}
			before = page.GetNext()
			if before == 0 {
				return
			}
		}
	}
}

func (s *Shard) fetchHistoryPage(ctx context.Context, q *wire.Former) (_ *wire.ChangesPage, err error) {
	defer s.observe(ctx, "history", string(q.GetKey()), false).End(&err)
	ctx, end, err := callctx.Begin(ctx, s.n.rt, true)
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return nil, err
	}
	reply, _, err := g.router.Ask(ctx, "history", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Former{Former: q}})
	return reply.GetChanges(), err
}
