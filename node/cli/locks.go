package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) locksCommand() *cobra.Command {
	return group("locks", "List, revoke and release locks",
		a.locksListCommand(), a.locksSummaryCommand(), a.locksRevokeCommand(), a.locksReleaseCommand())
}

func (a *app) locksListCommand() *cobra.Command {
	var l listing
	cmd := a.remote(&cobra.Command{
		Use: "list [PREFIX]", Short: "List locks and semaphores with their holders and waiters", Args: cobra.MaximumNArgs(1),
	}, func(r *run) error {
		all, hidden := r.json || strings.HasPrefix(r.arg(0)+"/", "oarlock/"), 0
		shown := func(l admin.Lock) bool {
			if l.Library && !all {
				hidden++
				return false
			}
			return true
		}
		return list(r, r.client.Locks, &l, shown, func(locks []admin.Lock) {
			r.end(r.out.locks(locks), "No locks.")
			r.log.libraryLocks(hidden)
		})
	})
	l.flags(cmd)
	cmd.Flags().BoolVar(&l.Waiting, "waiting", false, "only locks that have waiters")
	return cmd
}

func (s *stream) libraryLocks(n int) {
	if n > 0 {
		s.line(`Not shown: %v of oarlock itself, such as partitions of pools. See "locks list oarlock/".`, count(n, "lock"))
	}
}

// locks returns a table with a row for each holder.
func (s *stream) locks(locks []admin.Lock) *table {
	t := s.table("SHARD NAME MODE HOLDER TOKEN AGE WAITERS")
	for _, l := range locks {
		var waiters safe
		if l.Waiting > 0 {
			var nodes []string
			for _, w := range l.Waiters {
				if !slices.Contains(nodes, w.Node) {
					nodes = append(nodes, w.Node)
				}
			}
			noun := "nodes"
			if len(nodes) == 1 {
				noun = "node"
			}
			waiters = text("%v on %v %v", l.Waiting, noun, joinSome(nodes, 3))
		}
		for _, h := range l.Holders {
			mode := "exclusive"
			if l.Permits > 0 {
				mode = fmt.Sprintf("permit %d/%d", l.Holding, l.Permits)
			} else if h.Shared {
				mode = "shared"
			}
			t.row(l.Shard, l.Name, mode, h.Node, h.Token, span(h.Age.Duration()), waiters)
		}
		if l.Closed != 0 {
			t.row(l.Shard, l.Name, "grace", "", l.Closed, "", waiters)
		} else if len(l.Holders) == 0 {
			t.row(l.Shard, l.Name, "", "", "", "", waiters)
		}
	}
	return t
}

func (a *app) locksSummaryCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "summary", Short: "Count the locks, and show the oldest and the most contended"}, func(r *run) error {
		s, err := ask(r, r.client.LockSummary)
		if err != nil {
			return err
		}
		return cmp.Or(r.result(s, func() {
			n := cmp.Or(s.Service, &admin.LockCounts{Locks: s.Locks, Contended: s.Contended, Closed: s.Closed})
			r.out.line("%v, %v with waiters, %v in their grace period", count(n.Locks, "lock"), n.Contended, n.Closed)
			r.log.libraryLocks(s.Locks - n.Locks)
			if len(s.Oldest) > 0 {
				r.out.line("\nOldest:")
				r.out.locks(s.Oldest).flush()
			}
			if len(s.MostWaiters) > 0 {
				r.out.line("\nMost waiters:")
				r.out.locks(s.MostWaiters).flush()
			}
		}), incomplete(s.Unavailable))
	})
}

func (r *run) findLock(w admin.Where, name string) (admin.Lock, bool, error) {
	return find(r, r.client.Locks, w, "lock", name, func(l admin.Lock) (int, admin.Text) { return l.Shard, l.Name })
}

func (a *app) locksRevokeCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use: "revoke NAME", Short: "Ask the holders of a lock to release it",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(lockNames),
	}, func(r *run) error {
		l, ok, err := r.findLock(w, r.arg(0))
		if err != nil || !ok {
			return cmp.Or(err, fmt.Errorf("lock %q: %w", r.arg(0), node.ErrNotHeld))
		}
		if err := r.do(func(ctx context.Context) error {
			return r.client.RequestRevoke(ctx, admin.Where{Shard: l.Shard}, r.arg(0))
		}); err != nil {
			return err
		}
		return r.done("Asked the holders of %v in shard %v to release it.", l.Name, l.Shard)
	})
	whereFlags(cmd, &w)
	return cmd
}

func (a *app) locksReleaseCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use:   "release NAME TOKEN",
		Short: "Take a lock, permit, leadership or running job from its holder",
		Long: `Take a lock, a permit, a leadership or the run of a job from its holder, or end the
grace period of a dead holder. The token names the grant, so that a later holder
is never affected. The commands "locks list", "leader" and "jobs list" show it.

The holder may still be working. Only resources that check tokens are safe from it.`,
		Args: cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(lockNames),
	}, func(r *run) error {
		name := r.arg(0)
		token, err := strconv.ParseUint(r.arg(1), 10, 64)
		if err != nil || token == 0 {
			return fmt.Errorf("%q is not a token: give the number that the listing shows", r.arg(1))
		}
		g, err := r.findGrant(w, name, node.Token(token))
		if err != nil {
			return err
		}
		if err := r.confirm("%v in shard %v is taken from %v, which may still be working.", g.what, g.shard, g.holder); err != nil {
			return err
		}
		if err := r.do(func(ctx context.Context) error {
			return r.client.ForceRelease(ctx, admin.Where{Shard: g.shard}, name, node.Token(token))
		}); err != nil {
			return err
		}
		return r.done("%v in shard %v, with token %v, was taken from %v.", g.what, g.shard, token, g.holder)
	})
	whereFlags(cmd, &w)
	return cmd
}

// A grant describes what a forced release would end.
type grant struct {
	what   safe
	shard  int
	holder string
}

// findGrant looks for the token among the locks, the jobs and the elections of that name.
func (r *run) findGrant(w admin.Where, name string, token node.Token) (grant, error) {
	l, ok, err := r.findLock(w, name)
	if err != nil {
		return grant{}, err
	}
	if ok {
		g := grant{text("Lock %v", name), l.Shard, "its holder"}
		if i := slices.IndexFunc(l.Holders, func(p admin.Party) bool { return p.Token == token }); i >= 0 {
			g.holder = l.Holders[i].Node
			return g, nil
		}
		if l.Closed == token || l.Holding > len(l.Holders) { // A listing omits some of many holders.
			return g, nil
		}
	}
	j, ok, err := r.findJob(w, name)
	if err != nil {
		return grant{}, err
	}
	if ok && j.State == "running" && j.Token == token {
		return grant{text("The run of job %v", name), j.Shard, j.Node}, nil
	}
	e, err := ask(r, func(ctx context.Context) (admin.Election, error) {
		return r.client.Election(ctx, orShardOf(w, name), name)
	})
	if err != nil {
		return grant{}, err
	}
	if e.Token == token {
		return grant{text("The leadership of %v", name), e.Shard, e.Node}, nil
	}
	return grant{}, fmt.Errorf("%q with token %d: %w", name, token, node.ErrNotHeld)
}

func (a *app) leaderCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use: "leader ELECTION", Short: "Show the leader of an election", Args: cobra.ExactArgs(1),
	}, func(r *run) error {
		name := r.arg(0)
		e, err := ask(r, func(ctx context.Context) (admin.Election, error) {
			return r.client.Election(ctx, orShardOf(w, name), name)
		})
		if err != nil {
			return err
		}
		if e.Token == 0 {
			return fmt.Errorf("election %q has no leader in shard %d", name, e.Shard)
		}
		return r.result(e, func() {
			t := r.out.table("SHARD ELECTION LEADER TOKEN")
			t.row(e.Shard, name, e.Node, e.Token)
			t.flush()
		})
	})
	whereFlags(cmd, &w)
	return cmd
}
