package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	defaultLimit = 1000
	maxPage      = 1000
)

// whereFlags adds the flags that select a shard.
func whereFlags(cmd *cobra.Command, w *admin.Where) {
	cmd.Flags().IntVar(&w.Shard, "shard", 0, "use the shard with number `N`")
	cmd.Flags().StringVar(&w.ShardKey, "shard-key", "", "use the shard of `KEY`, as in Node.Shard(KEY)")
	cmd.MarkFlagsMutuallyExclusive("shard", "shard-key")
	// Refuse an explicit zero or empty value, which often comes from an unset shell variable. The
	// command would ignore the flag, and could change a record in the wrong shard.
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case cmd.Flags().Changed("shard") && w.Shard < 1:
			return fmt.Errorf("--shard %d: give 1 or more, because shard 0 is the system shard", w.Shard)
		case cmd.Flags().Changed("shard-key") && w.ShardKey == "":
			return errors.New("--shard-key is empty")
		}
		return nil
	}
}

// A listing is the flags of a command that lists locks, jobs or records.
type listing struct {
	admin.Query
	limit int
}

func (l *listing) flags(cmd *cobra.Command) {
	whereFlags(cmd, &l.Where)
	cmd.Flags().IntVar(&l.limit, "limit", defaultLimit, "stop after `N` results; 0 lists all")
}

// A pageFunc is a method of admin.Client that returns one page.
type pageFunc[T any] func(context.Context, admin.Query) (admin.Page[T], error)

// fetched holds the items of several pages.
type fetched[T any] struct {
	Items       []T
	Unavailable []int
	more        bool // the limit may have left items out
}

// fetch returns up to limit items that match, or all if limit is 0. A nil match accepts every item.
func fetch[T any](r *run, get pageFunc[T], q admin.Query, limit int, match func(T) bool) (fetched[T], error) {
	all := fetched[T]{Items: []T{}}
	for {
		q.Limit = maxPage
		if limit > 0 && match == nil {
			q.Limit = min(maxPage, limit-len(all.Items))
		}
		page, err := ask(r, func(ctx context.Context) (admin.Page[T], error) { return get(ctx, q) })
		if err != nil {
			return all, err
		}
		for _, item := range page.Items {
			if match == nil || match(item) {
				all.Items = append(all.Items, item)
			}
		}
		all.Unavailable = append(all.Unavailable, page.Unavailable...)
		if limit > 0 && len(all.Items) > limit {
			all.Items, all.more = all.Items[:limit], true
			return all, nil
		}
		all.more, q.Cursor = page.Next != "", page.Next
		if !all.more || limit > 0 && len(all.Items) == limit {
			return all, nil
		}
	}
}

// incomplete returns an error if some shards did not answer.
func incomplete(unavailable []int) error {
	if len(unavailable) == 0 {
		return nil
	}
	return fmt.Errorf("the result is incomplete, because %s did not answer", base.ShardList(slices.Compact(slices.Sorted(slices.Values(unavailable)))))
}

// list prints the items whose names begin with the command's argument. It prints what it has, and
// then fails, if some shards did not answer.
func list[T any](r *run, get pageFunc[T], l *listing, match func(T) bool, print func([]T)) error {
	l.Prefix = r.arg(0)
	page, err := fetch(r, get, l.Query, l.limit, match)
	if err != nil {
		return err
	}
	if err := r.result(page.Items, func() { print(page.Items) }); err != nil {
		return err
	}
	if page.more {
		r.log.line("Stopped after %v. Give a longer prefix, or --limit 0 for all.", count(len(page.Items), "result"))
	}
	return incomplete(page.Unavailable)
}

// find returns the only item with exactly the given name. The same name in two shards is two
// different things, so it never guesses, not even if a shard did not answer.
func find[T any](r *run, get pageFunc[T], w admin.Where, kind, name string, identify func(T) (shard int, name admin.Text)) (item T, ok bool, err error) {
	page, err := fetch(r, get, admin.Query{Where: w, Prefix: name}, 0, func(x T) bool {
		_, n := identify(x)
		return string(n) == name
	})
	var shards []int
	for _, item = range page.Items {
		shard, _ := identify(item)
		shards = append(shards, shard)
	}
	switch {
	case err != nil:
		return item, false, err
	case len(page.Unavailable) > 0:
		return item, false, fmt.Errorf("find %s %q: %w: choose its shard with --shard", kind, name, incomplete(page.Unavailable))
	case len(shards) > 1:
		return item, false, fmt.Errorf("there is a %s %q in %s: choose one with --shard", kind, name, base.ShardList(shards))
	}
	return item, len(shards) == 1, nil
}

// orShardOf returns w, or the shard of name if w selects none.
func orShardOf(w admin.Where, name string) admin.Where {
	if w == (admin.Where{}) {
		w.ShardKey = name
	}
	return w
}
