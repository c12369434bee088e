package cli

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) membersCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "members", Short: "List the nodes"}, func(r *run) error {
		members, err := ask(r, r.client.Members)
		if err != nil {
			return err
		}
		return r.result(members, func() {
			t := r.out.table("NODE STATE ADDRESS ZONE OWNS REPLICAS SECURITY FORMAT ID TAGS NOTES")
			for _, m := range members {
				t.row(memberName(m), m.State, m.Addr, m.Zone, ownedUserShards(m), m.Replicas, m.Security, orNone(m.Format), m.ID, tags(m.Tags), notesColumn(m))
			}
			t.flush()
		})
	})
}

func memberName(m admin.Member) string { return cmp.Or(m.Name, m.ID) }

// ownedUserShards counts a member's shards as the line "Shards" of status does, without the system shard.
func ownedUserShards(m admin.Member) int {
	if m.OwnsSystemShard {
		return m.Owned - 1
	}
	return m.Owned
}

// notesColumn adds the facts that need no attention to a member's notes.
func notesColumn(m admin.Member) safe {
	notes := memberNotes(m)
	if m.OwnsSystemShard {
		notes = append(notes, "owns the system shard")
	}
	if m.Release != "" {
		notes = append(notes, "release "+m.Release)
	}
	return join(notes)
}

func memberNotes(m admin.Member) (notes []string) {
	switch {
	case m.Removed:
		notes = append(notes, "removed")
	case m.Draining && m.Replicas == 0:
		notes = append(notes, "drained")
	case m.Draining:
		notes = append(notes, "draining")
	}
	if m.Lagging > 0 {
		notes = append(notes, "lagging")
	}
	if m.Disk != "" {
		notes = append(notes, "disk "+m.Disk)
	}
	if m.Unfit != "" {
		notes = append(notes, "unfit: "+m.Unfit.Describe())
	}
	if m.NoReplicas {
		notes = append(notes, "client")
	}
	return notes
}

func (a *app) shardsCommand() *cobra.Command {
	var (
		problems bool
		owner    string
	)
	cmd := a.remote(&cobra.Command{Use: "shards", Short: "List the shards with their owners and replicas"}, func(r *run) error {
		shards, err := ask(r, r.client.Shards)
		if err != nil {
			return err
		}
		shards = slices.DeleteFunc(shards, func(s admin.Shard) bool {
			fine := s.Owner != "" && !slices.ContainsFunc(s.Replicas, func(x admin.Replica) bool { return !x.Up })
			otherOwner := owner != "" && s.Owner != owner
			return problems && fine || otherOwner
		})
		return r.result(shards, func() {
			t := r.out.table("SHARD OWNER TOKEN REVISION TOLERANCE REPLICAS")
			for _, s := range shards {
				t.row(s.Shard, s.Owner, orNone(s.Token), orNone(s.Revision), s.FailureTolerance, replicaList(s.Replicas))
			}
			r.end(t, "No shards match.")
		})
	})
	cmd.Flags().BoolVar(&problems, "problems", false, "only shards without an owner or with a replica that is down")
	cmd.Flags().StringVar(&owner, "owner", "", "only the shards that `NODE` owns")
	_ = cmd.RegisterFlagCompletionFunc("owner", a.completeWith(nodeNames)) // The flag exists.
	return cmd
}

func replicaList(replicas []admin.Replica) safe {
	var shown []safe
	for _, x := range replicas {
		s := show(x.Node)
		if x.Role != "voter" {
			s += text(" (%v)", x.Role)
		}
		if x.Lagging {
			s += " (lagging)"
		} else if !x.Up {
			s += " (down)"
		}
		shown = append(shown, s)
	}
	return join(shown)
}

func (a *app) planCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "plan", Short: "Show which replicas move or are about to, and why"}, func(r *run) error {
		moves, err := ask(r, r.client.Plan)
		if err != nil {
			return err
		}
		return r.result(moves, func() {
			// Shards that move in the same way share a row.
			type row struct{ state, from, to, why safe }
			var order []row
			shards := map[row][]int{}
			for _, m := range moves {
				k := row{"planned", join(slices.Sorted(slices.Values(m.From))), join(slices.Sorted(slices.Values(m.To))), show(m.Why)}
				if m.Busy {
					k.state = "moving"
				} else if len(m.To) == 0 {
					k.state = "blocked"
				}
				if shards[k] == nil {
					order = append(order, k)
				}
				shards[k] = append(shards[k], m.Shard)
			}
			t := r.out.table("STATE COUNT SHARDS FROM TO WHY")
			for _, k := range order {
				t.row(k.state, len(shards[k]), clip(admin.Ranges(shards[k])), k.from, k.to, k.why)
			}
			r.end(t, "No replicas have to move.")
		})
	})
}

func (a *app) eventsCommand() *cobra.Command {
	var limit int
	cmd := a.remote(&cobra.Command{Use: "events", Short: "Show what the node has seen happen, newest last"}, func(r *run) error {
		events, err := ask(r, r.client.Events)
		if err != nil {
			return err
		}
		if limit > 0 {
			events = events[:min(len(events), limit)]
		}
		slices.Reverse(events)
		return r.result(events, func() {
			t := r.out.table("TIME EVENT")
			for _, e := range events {
				t.row(date(e.Time), e.Text)
			}
			r.end(t, "No events.")
		})
	})
	cmd.Flags().IntVar(&limit, "limit", 50, "show the last `N` events; 0 shows all")
	return cmd
}
