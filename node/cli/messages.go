package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

// A sentMessage is a message with the kind of its sender.
type sentMessage struct {
	Kind string `json:"kind"`
	admin.EntityMessage
}

func listMessages(r *run) error {
	kinds, err := ask(r, r.overdueMessages)
	if err != nil {
		return err
	}
	all := []sentMessage{}
	for _, k := range kinds {
		for _, m := range k.Messages {
			all = append(all, sentMessage{k.Name, m})
		}
	}
	err = r.result(all, func() {
		t := r.out.table("KIND KEY ID TO OPERATION SENT FAILURES ERROR")
		for _, m := range all {
			t.row(m.Kind, m.From, m.ID, text("%v/%v", m.ToKind, m.ToKey), m.Operation, date(m.Sent), m.Failures, m.Error)
		}
		r.end(t, "No message is overdue.")
	})
	for _, k := range kinds {
		if omitted := k.OverdueMessages - len(k.Messages); omitted > 0 {
			r.log.line("The list omits at least %v of kind %v. It prefers those that fail or are first in line.", count(omitted, "overdue message"), k.Name)
		}
	}
	return cmp.Or(err, incompleteKinds(kinds))
}

// overdueMessages returns the messages that the arguments KIND and KEY select, by kind.
func (r *run) overdueMessages(ctx context.Context) ([]admin.EntityKind, error) {
	kind, key := r.arg(0), r.arg(1)
	if key != "" {
		b, err := r.client.EntityBacklog(ctx, kind, key)
		return []admin.EntityKind{{Name: kind, Messages: b.Messages, OverdueMessages: len(b.Messages) + b.Omitted}}, err
	}
	kinds, err := r.client.EntityKinds(ctx)
	if kind == "" || err != nil {
		return kinds, err
	}
	kinds = slices.DeleteFunc(kinds, func(k admin.EntityKind) bool { return k.Name != kind })
	if len(kinds) == 0 {
		return nil, fmt.Errorf("kind %q: %w", kind, node.ErrNotFound)
	}
	return kinds, nil
}

func discardMessage(r *run) error {
	kind, key, id := r.arg(0), r.arg(1), r.arg(2)
	if err := r.confirm("Message %v will be deleted, and the changes of its sender %v stay.", id, key); err != nil {
		return err
	}
	if err := r.do(func(ctx context.Context) error { return r.client.DiscardMessage(ctx, kind, key, id) }); err != nil {
		return err
	}
	return r.done("Discarded message %v. An attempt that had begun may still take effect.", id)
}

func discardMessages(r *run) error {
	kind, key, toKind, toKey := r.arg(0), r.arg(1), r.arg(2), r.arg(3)
	if err := r.confirm("All messages from %v/%v to %v/%v will be deleted, and the sender's changes stay.", kind, key, toKind, toKey); err != nil {
		return err
	}
	var discarded int
	err := r.do(func(ctx context.Context) (err error) {
		discarded, err = r.client.DiscardMessages(ctx, kind, key, toKind, toKey)
		return err
	})
	if err != nil {
		return err
	}
	return r.done("Discarded %v. An attempt that had begun may still take effect.", count(discarded, "message"))
}
