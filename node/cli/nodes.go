package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) drainCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all shards and replicas off a node",
		Long: `Move all shards and replicas off a node, given by name or ID, and wait until none
is left. The node can then be stopped and its directory deleted.

If the command is interrupted, the node keeps draining for two more minutes.
Run the command again to continue, or undrain to undo it.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.completeFirst(nodeNames),
	}, func(r *run) error {
		if err := r.confirm("All replicas move off %v, and it gets new ones only as a last resort.", r.arg(0)); err != nil {
			return err
		}
		p := r.progress("Draining %v", r.arg(0))
		var (
			most int
			last safe
		)
		err := r.client.Drain(r.ctx, r.arg(0), func(d admin.Drain) {
			most, last = max(most, d.Replicas), text("%v left", count(d.Replicas, "replica"))
			if d.Detail != "" {
				last += text(": %v", d.Detail)
			}
			p.update(most-d.Replicas, most, last)
		})
		p.clear()
		switch {
		case err != nil && r.ctx.Err() != nil && last != "":
			return fmt.Errorf("the drain is not complete, and continues for two more minutes: %s", last)
		case err != nil:
			return err
		}
		return r.done("Drained %v. It can be stopped and its directory deleted.", r.arg(0))
	})
}

func (a *app) undrainCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Let a drained node take shards and replicas again",
		Long: `Undo the drain of a node, given by name or ID, whether or not the drain is complete.
Replicas then move back in the background.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.completeFirst(nodeNames),
	}, func(r *run) error {
		if err := r.do(func(ctx context.Context) error { return r.client.Undrain(ctx, r.arg(0)) }); err != nil {
			return err
		}
		return r.done("%v takes replicas again.", r.arg(0))
	})
}

func (a *app) removeCommand() *cobra.Command {
	var force bool
	cmd := a.remote(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a lost node permanently",
		Long: `Remove a node, given by name or ID, permanently. Its replicas are rebuilt as soon as
a spare node can take them. To retire a node that is running, drain it instead.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.completeFirst(nodeNames),
	}, func(r *run) error {
		m, err := r.findMember(r.arg(0))
		if err != nil {
			return err
		}
		drained := m.Draining && m.Replicas == 0
		if m.Up && !force && !drained {
			return fmt.Errorf("%s is running: drain it first, or add --force", show(memberName(m)))
		}
		if err := r.confirm("%v (%v, %v, %v) is removed and can never rejoin with its directory.",
			memberName(m), m.ID, m.State, count(m.Replicas, "replica")); err != nil {
			return err
		}
		// The ID names the node that was confirmed, even if another has taken its name since.
		if err := r.do(func(ctx context.Context) error { return r.client.Remove(ctx, m.ID, force) }); err != nil {
			return err
		}
		return r.done("Removed %v. The wait command returns once its replicas are rebuilt.", memberName(m))
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove the node even if it is running")
	return cmd
}

// findMember returns the only member with the given ID or name.
func (r *run) findMember(nameOrID string) (admin.Member, error) {
	members, err := ask(r, r.client.Members)
	if err != nil {
		return admin.Member{}, err
	}
	var (
		found   admin.Member
		choices []safe
	)
	for _, m := range members {
		if m.ID == nameOrID {
			return m, nil
		}
		if m.Name == nameOrID && m.Name != "" {
			found, choices = m, append(choices, text("%v (%v)", m.ID, m.State))
		}
	}
	switch len(choices) {
	case 0:
		return found, fmt.Errorf("node %q: %w", nameOrID, node.ErrNotFound)
	case 1:
		return found, nil
	}
	return found, errors.New(string(text("several nodes are named %v: give one of the IDs %v", nameOrID, join(choices))))
}
