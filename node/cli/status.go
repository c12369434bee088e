package cli

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	maxStatusMembers = 15
	// restartPatience keeps the status from waiting for a new planner.
	restartPatience = 3 * time.Second
)

// A verdictError carries an unhealthy verdict to ExitCode.
type verdictError struct{ verdict node.Verdict }

func (e *verdictError) Error() string { return "the cluster is " + string(e.verdict) }

func (a *app) statusCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:   "status",
		Short: "Show whether the cluster is healthy, and how many nodes may fail",
		Long: `Show whether the cluster is healthy, and how many more nodes may fail. The
second line says whether a node may be restarted. That is the answer of the wait
command against the least ready node.

The exit code is 0 if the cluster is healthy, 2 if it is degraded, 3 if a shard
is unavailable, and 1 if the node did not answer.`,
	}, func(r *run) error {
		s, err := ask(r, r.client.Status)
		if err != nil {
			return err
		}
		show := func() {
			r.out.line("%v", r.out.headline(s))
			r.out.line("%v", r.adviseOnRestart(s))
			r.out.status(s)
		}
		if err := r.result(s, show); err != nil || s.Healthy {
			return err
		}
		// The output already shows the verdict. The error only sets the exit code.
		r.cmd.SilenceErrors = true
		return &verdictError{s.Verdict}
	})
}

func (r *run) adviseOnRestart(s admin.Status) string {
	ctx, cancel := context.WithTimeout(r.ctx, restartPatience)
	defer cancel()
	return s.AdviseOnRestart(ctx, r.client.Readiness, r.client.Plan).Text
}

// headline returns the verdict and the failure tolerance.
func (s *stream) headline(st admin.Status) safe {
	word, colour, detail := "Healthy", "32", count(st.FailureTolerance, "node")+" may fail"
	if st.FailureTolerance <= 0 {
		detail = "no node may fail"
	}
	switch {
	case st.Healthy:
	case st.Verdict == node.VerdictDegraded:
		word, colour = "Degraded", "33"
	case st.Cluster == "":
		word, colour, detail = "Unavailable", "31", "the node belongs to no cluster"
	default:
		word, colour, detail = "Unavailable", "31", count(st.ShardsWithoutOwner, "shard")+" without an owner"
		if st.ShardsWithoutOwner == 0 {
			detail = "the system shard has no owner"
		}
	}
	if s.styled() && os.Getenv("NO_COLOR") == "" {
		word = "\x1b[1;" + colour + "m" + word + "\x1b[0m"
	}
	return text("%v: %v (failure tolerance %v)", safe(word), detail, max(st.FailureTolerance, 0))
}

// status prints what follows the headline. Its length does not depend on the number of shards.
func (s *stream) status(st admin.Status) {
	found := st.Notes()
	notes(s, "Problems", withNextSteps(found.Problems))
	notes(s, "Warnings", withNextSteps(found.Warnings))
	s.line("")
	if st.Cluster != "" {
		s.line("Cluster:  %v, format %v", clusterLabel(st.ClusterName, st.Cluster), st.Format)
		s.upgrade(st.Upgrade)
		s.line("Shards:   %v, and the system shard; %v without an owner, %v degraded, %v moving",
			st.Shards, st.ShardsWithoutOwner, st.ShardsDegraded, st.ShardsMoving)
		if st.Replicas > 0 {
			s.line("Replicas: %v for each shard; the column REPLICAS includes the system shard", st.Replicas)
		}
		if st.Failover > 0 && st.FailureTolerance > 0 {
			s.line("Failover: typically %v%v after a process crashes", st.Failover.Duration(), failoverNote(st.FailoverCause))
		}
		if !st.LastVerified.IsZero() {
			s.line("Verified: %v", date(st.LastVerified))
		}
		if !st.LastBackup.IsZero() {
			s.line("Backup:   %v", date(st.LastBackup))
		}
		s.unread(st.Unread)
	}
	if st.Restored != nil {
		s.line("Restored: %v, from a backup of %v", date(st.Restored.Time), date(st.Restored.BackupTime))
	}
	s.recovered(st.Recovered)
	for _, l := range st.Loops {
		s.loop(l)
	}
	if len(st.Pending) > 0 {
		s.line("Pending:  a bootstrap that needs the nodes %v", joinSome(pendingNames(st), 7))
	}
	s.line("Seen by:  %v\n", st.Node)

	// The members that need attention come first, in case the list is cut.
	members := st.Members
	if len(members) > maxStatusMembers {
		fine := func(m admin.Member) bool { return m.Up && len(memberNotes(m)) == 0 }
		members = slices.Concat(
			slices.DeleteFunc(slices.Clone(members), fine),
			slices.DeleteFunc(slices.Clone(members), func(m admin.Member) bool { return !fine(m) }))
	}
	t := s.table("NODE STATE ADDRESS ZONE OWNS REPLICAS NOTES")
	for _, m := range members[:min(len(members), maxStatusMembers)] {
		t.row(memberName(m), m.State, m.Addr, m.Zone, ownedUserShards(m), m.Replicas, notesColumn(m))
	}
	t.flush()
	if more := len(members) - maxStatusMembers; more > 0 {
		s.line("and %v more; the members command lists them all", more)
	}
}

func withNextSteps(notes []admin.Note) (items []safe) {
	for _, n := range notes {
		item := text("%v", n.Text)
		if n.Next != "" {
			item += text("\n    Next: %v", n.Next)
		}
		items = append(items, item)
	}
	return items
}

// unread names the lines that are missing only because shards did not answer.
func (s *stream) unread(u admin.Unread) {
	var parts []string
	for part, isUnread := range map[string]bool{
		"a pending upgrade": u.Upgrade, "the last backup": u.LastBackup, "the last verification": u.LastVerified, "the loops": u.Loops,
	} {
		if isUnread {
			parts = append(parts, part)
		}
	}
	if len(parts) > 0 {
		slices.Sort(parts)
		s.line("Unknown:  shards do not answer, so these cannot be read: %v", join(parts))
	}
}

// failoverNote explains an admin.Status.FailoverCause.
func failoverNote(cause string) safe {
	if cause == "" {
		return ""
	}
	return text(" (longer than usual because of %v)", base.DescribeDelayCause(cause))
}

// pendingNames returns the names of the nodes that a pending bootstrap needs.
func pendingNames(st admin.Status) []string {
	return namesOf(st.Pending, func(id string) string {
		if i := slices.IndexFunc(st.Members, func(m admin.Member) bool { return m.ID == id }); i >= 0 {
			return memberName(st.Members[i])
		}
		return id + " (not seen)"
	})
}
