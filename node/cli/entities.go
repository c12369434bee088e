package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

func (a *app) entitiesCommand() *cobra.Command {
	return group("entities", "Show kinds of entities, a key's state and alarm, and overdue messages",
		a.remote(&cobra.Command{Use: "list", Short: "List the kinds, with their overdue alarms"}, listKinds),
		a.remote(&cobra.Command{
			Use: "show KIND KEY", Short: "Show an entity's state, holder and alarm",
			Args: cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(kindNames),
		}, showEntity),
		a.remote(&cobra.Command{
			Use: "messages [KIND [KEY]]", Short: "List the oldest overdue messages, or those of one sender",
			Args: cobra.MaximumNArgs(2), ValidArgsFunction: a.completeFirst(kindNames),
		}, listMessages),
		a.remote(&cobra.Command{
			Use: "discard KIND KEY ID", Short: "Delete an overdue message that an entity has sent",
			Args: cobra.ExactArgs(3), ValidArgsFunction: a.completeFirst(kindNames),
		}, discardMessage),
		a.remote(&cobra.Command{
			Use: "discard-all KIND KEY TO-KIND TO-KEY", Short: "Delete all messages from one entity to another",
			Args: cobra.ExactArgs(4), ValidArgsFunction: a.completeFirst(kindNames),
		}, discardMessages))
}

func listKinds(r *run) error {
	kinds, err := ask(r, r.client.EntityKinds)
	if err != nil {
		return err
	}
	err = r.result(kinds, func() {
		t := r.out.table("KIND POOL OVERDUE OLDEST DUE")
		for _, k := range kinds {
			var oldest admin.OverdueAlarm
			if len(k.Oldest) > 0 {
				oldest = k.Oldest[0]
			}
			t.row(k.Name, k.Pool, k.Overdue, oldest.Key, date(oldest.Due))
		}
		r.end(t, "No kinds of entities.")
		for _, k := range kinds {
			if k.OverdueMessages > 0 {
				r.log.line("Kind %v has %v: see `entities messages`.", k.Name, count(k.OverdueMessages, "overdue message"))
			}
		}
	})
	return cmp.Or(err, incompleteKinds(kinds))
}

func incompleteKinds(kinds []admin.EntityKind) error {
	var unavailable []int
	for _, k := range kinds {
		unavailable = append(unavailable, k.Unavailable...)
	}
	slices.Sort(unavailable)
	return incomplete(slices.Compact(unavailable))
}

func showEntity(r *run) error {
	e, err := ask(r, func(ctx context.Context) (admin.Entity, error) { return r.client.Entity(ctx, r.arg(0), r.arg(1)) })
	if err != nil {
		return err
	}
	return r.result(e, func() {
		r.out.line("Shard:      %v", e.Shard)
		if e.Partition != nil {
			r.out.line("Partition:  %v of pool %v", *e.Partition, e.Pool)
		}
		holder, alarm, state := text("none"), text("none"), text("nothing is stored for this key")
		if e.Holder != "" {
			holder = text("%v, token %v", e.Holder, e.Token)
		}
		if a := e.Alarm; a != nil && a.Failures > 0 {
			alarm = text("%v, %v, next attempt at %v\nLast error: %v", date(a.Due), count(a.Failures, "failure"), date(a.Retry), a.Error)
		} else if a != nil {
			alarm = show(date(a.Due))
		}
		if e.State != nil {
			state = text("%v\nVersion:    %v", *e.State, e.Version)
		}
		r.out.line("Holder:     %v\nAlarm:      %v\nState:      %v", holder, alarm, state)
	})
}

func kindNames(ctx context.Context, c *admin.Client, _ string) []string {
	kinds, _ := c.EntityKinds(ctx)
	return namesOf(kinds, func(k admin.EntityKind) string { return k.Name })
}

// pooledKinds warns of what an import requires for the exported kinds that run in pools.
func (s *stream) pooledKinds(records []admin.Record) {
	for _, x := range records {
		var p struct {
			Pool            string
			Buckets, Shards int
		}
		kind, ok := strings.CutPrefix(string(x.Key), keyspace.Kinds)
		switch {
		case !ok || x.Value == nil || json.Unmarshal([]byte(*x.Value), &p) != nil:
		case p.Shards != 0:
			s.line("Warning: this export cannot be imported with the entities of %v, because the size of pool %v is no multiple of the number of shards.", kind, p.Pool)
		case p.Pool != "":
			s.line("Warning: the entities of %v need pool %v to be created with %v partitions, and a number of shards that divides it.", kind, p.Pool, p.Buckets)
		}
	}
}
