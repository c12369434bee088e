package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// completionTimeout is how long a shell waits for names from the cluster.
const completionTimeout = 5 * time.Second

// A namesFunc returns candidates for a word that begins with prefix. After an error it returns
// none, because a shell has no place for errors.
type namesFunc func(ctx context.Context, c *admin.Client, prefix string) []string

// completeWith completes a word with names from the cluster. It leaves out names that are not
// printable, because the shell would print them.
func (a *app) completeWith(names namesFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		// A completion must neither print remarks nor read input, because the shell is using the
		// terminal.
		r := &run{app: a, ctx: ctx, console: console{log: newStream(io.Discard)}, stdinTaken: true}
		defer r.cleanUp()
		if r.connect() != nil || r.chooseNode() != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		found := slices.DeleteFunc(names(ctx, r.client, prefix), func(s string) bool {
			return !strings.HasPrefix(s, prefix) || !printable.Is(s) || strings.ContainsAny(s, shellSyntax)
		})
		slices.Sort(found)
		return slices.Compact(found), cobra.ShellCompDirectiveNoFileComp
	}
}

// shellSyntax has the characters that a completion script could expand instead of inserting.
const shellSyntax = "$`\\\"'<>|&;()*?!"

// completeFirst is completeWith for a command's first argument.
func (a *app) completeFirst(names namesFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.completeWith(names)(cmd, args, prefix)
	}
}

func namesOf[T any](items []T, name func(T) string) []string {
	names := make([]string, len(items))
	for i, item := range items {
		names[i] = name(item)
	}
	return names
}

func nodeNames(ctx context.Context, c *admin.Client, _ string) []string {
	members, _ := c.Members(ctx)
	return namesOf(members, memberName)
}

func lockNames(ctx context.Context, c *admin.Client, prefix string) []string {
	page, _ := c.Locks(ctx, admin.Query{Prefix: prefix})
	return namesOf(page.Items, func(l admin.Lock) string { return string(l.Name) })
}

func jobNames(ctx context.Context, c *admin.Client, prefix string) []string {
	page, _ := c.Jobs(ctx, admin.Query{Prefix: prefix})
	return namesOf(page.Items, func(j admin.Job) string { return string(j.Name) })
}

func recordKeys(ctx context.Context, c *admin.Client, prefix string) []string {
	page, _ := c.Records(ctx, admin.Query{Prefix: prefix})
	return namesOf(page.Items, func(r admin.Record) string { return string(r.Key) })
}

func scheduleNames(ctx context.Context, c *admin.Client, _ string) []string {
	all, _ := c.Schedules(ctx)
	return namesOf(all.Items, func(s admin.Schedule) string { return s.Name })
}
