package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/task"
)

// A room's history is one record. These limits keep it below 512 KiB, even if JSON escapes every byte.
const (
	keptMessages   = 80
	maxMessageSize = 1024
)

type message struct {
	Number int    `json:"number"` // assigned by the room, from 1
	ID     string `json:"id"`     // chosen by the sender, so that sending again is harmless
	Name   string `json:"name"`
	Text   string `json:"text"`
}

// A history is an immutable list of a room's latest messages.
type history struct {
	messages []message
	outdated chan struct{} // closed when the room has a newer history
}

// A room is the state of one run. Only the task's goroutine changes it, and never waits for a visitor.
type room struct {
	shard    *node.Shard // refuses writes once another run has the room
	record   string
	stopping <-chan struct{}
	incoming chan message
	history  atomic.Pointer[history]
}

// runRoom loads a room, serves its visitors, and saves their messages until ctx ends.
func runRoom(ctx context.Context, n *node.Node, t *task.Task[struct{}]) error {
	r := &room{shard: n.Shard(t.Key).Guarded(t), record: "chat/" + t.Key, stopping: t.Stopping(), incoming: make(chan message)}
	if err := r.load(ctx); err != nil {
		return fmt.Errorf("load the history: %w", err)
	}
	t.Serve(r)
	for {
		select {
		case m := <-r.incoming:
			// A failed write may still have been applied. The next run finds out when it loads the record.
			if err := r.add(context.WithoutCancel(ctx), m); err != nil {
				return fmt.Errorf("save a message: %w", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *room) load(ctx context.Context) error {
	var messages []message
	record, err := r.shard.Get(ctx, r.record)
	if err == nil {
		err = json.Unmarshal(record.Value, &messages)
	}
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return err
	}
	r.history.Store(&history{messages, make(chan struct{})})
	return nil
}

// add saves a message before any visitor sees it, so a crash loses nothing that was shown.
func (r *room) add(ctx context.Context, m message) error {
	old := r.history.Load()
	if slices.ContainsFunc(old.messages, func(saved message) bool { return saved.ID == m.ID }) {
		return nil
	}
	m.Number = 1
	if count := len(old.messages); count > 0 {
		m.Number += old.messages[count-1].Number
	}
	messages := append(slices.Clone(old.messages), m)
	messages = messages[max(0, len(messages)-keptMessages):]
	data, err := json.Marshal(messages)
	if err != nil {
		return err
	}
	if _, err := r.shard.Put(ctx, r.record, data, nil); err != nil {
		return err
	}
	r.history.Store(&history{messages, make(chan struct{})})
	close(old.outdated)
	return nil
}
