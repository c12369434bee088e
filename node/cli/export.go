package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

const exportVersion = 1

// An export is the file that moves data to a cluster with another number of shards.
type export struct {
	Version int            `json:"oarlock_export"`
	Shards  int            `json:"shards"`
	Records []admin.Record `json:"records"`
	Jobs    []admin.Job    `json:"jobs"`
}

func (a *app) exportCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:   "export FILE",
		Short: "Save the records and completed jobs as JSON",
		Long: `Save the records and completed jobs as JSON, to import them into a cluster with
another number of shards. An export is not a snapshot, so stop the service's own
work first. It fails if an entity changes meanwhile. For anything else, use
backup. If FILE is -, the JSON is printed.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: completeFiles,
	}, func(r *run) error {
		status, err := ask(r, r.client.Status)
		if err != nil {
			return err
		}
		records, err := r.fetchPortable()
		if err != nil {
			return err
		}
		jobs, err := fetch(r, r.client.Jobs, admin.Query{Values: true}, 0, nil)
		if err := cmp.Or(err, incomplete(jobs.Unavailable)); err != nil {
			return err
		}
		if i := slices.IndexFunc(jobs.Items, func(j admin.Job) bool { return j.State == "running" }); i >= 0 {
			return fmt.Errorf("job %q is running, and would run again after an import: stop the service's work first", string(jobs.Items[i].Name))
		}
		r.log.pooledKinds(records)
		x := export{exportVersion, status.Shards, records, slices.DeleteFunc(jobs.Items, func(j admin.Job) bool { return j.State != "done" })}
		if err := r.save(r.arg(0), func(w io.Writer) error { return newStream(w).printJSON(x, " ") }); err != nil {
			return err
		}
		if r.arg(0) == standardStream {
			r.log.line("Exported %v and %v.", count(len(x.Records), "record"), count(len(x.Jobs), "job"))
			return nil
		}
		return r.done("Exported %v and %v to %v.", count(len(x.Records), "record"), count(len(x.Jobs), "job"), r.arg(0))
	})
}

const fewerShards = "The number of shards falls from %v to %v. If your database has a shard column, refill it from n.Shard(key).ID(), " +
	"or let the last shard also list the numbers above %v. No owner asks for those numbers."

func (a *app) importCommand() *cobra.Command {
	var patterns []string
	cmd := a.remote(&cobra.Command{
		Use:   "import FILE",
		Short: "Write an export into a new cluster",
		Long: `Write the records and completed jobs of an export. Whatever exists already is left
unchanged, so an interrupted import can be repeated. If FILE is -, standard
input is read.

Each name must go to the shard of the key that the service passes to Node.Shard.
That key is the first group of the first --pattern that matches the name. End
with '(.*)' if the remaining names are their own keys. Schedules, barriers, IDs,
tasks and entities need no pattern.

Nothing is written unless every name has a pattern, every pattern has a name,
and every key leads to the shard that its name had in the old cluster. The
command shows an example of each pattern, and warns if the old cluster had too
few shards to verify it.`,
		Example: `  oarlock import data.json --pattern '^invoice/([^/]+)/' --pattern '^(config)/'`,
		Args:    cobra.ExactArgs(1), ValidArgsFunction: completeFiles,
	}, func(r *run) error {
		x, err := r.readExport(r.arg(0))
		if err != nil {
			return err
		}
		rules, err := parseKeyRules(patterns)
		if err != nil {
			return err
		}
		keys, err := x.shardKeys(rules)
		if err != nil {
			return err
		}
		r.log.keyRules(rules, x.Shards)
		// The status serves only for this advice. If the cluster is out of reach, the first write reports that.
		if status, err := ask(r, r.client.Status); err == nil && 0 < status.Shards && status.Shards < x.Shards {
			r.log.line(fewerShards, x.Shards, status.Shards, status.Shards)
		}
		if err := r.confirm("%v and %v are written. The service's own work must be stopped until this ends.",
			count(len(x.Records), "record"), count(len(x.Jobs), "completed job")); err != nil {
			return err
		}
		p, existing := r.progress("Importing"), 0
		defer p.clear()
		for i, key := range keys {
			err := r.do(func(ctx context.Context) error { return x.write(ctx, r.client, i, admin.Where{ShardKey: key}) })
			if errors.Is(err, node.ErrConflict) || errors.Is(err, node.ErrAlreadyDone) {
				existing++
			} else if err != nil {
				return fmt.Errorf("the import stopped after %d of %d, and can be repeated: %w", i, len(keys), err)
			}
			p.update(i+1, len(keys), text("%v of %v", i+1, len(keys)))
		}
		p.clear()
		return r.done("Imported %v; %v existed already.", len(keys)-existing, existing)
	})
	cmd.Flags().StringArrayVar(&patterns, "pattern", nil, "`REGEXP` whose first group is a name's shard key; may be repeated")
	return cmd
}

// write writes item i, counting the records first and then the jobs.
func (x export) write(ctx context.Context, c *admin.Client, i int, w admin.Where) error {
	if i >= len(x.Records) {
		j := x.Jobs[i-len(x.Records)]
		return c.CompleteJob(ctx, w, string(j.Name), []byte(j.Result), j.Keep.Duration())
	}
	rec := &x.Records[i]
	_, err := c.Put(ctx, w, string(rec.Key), []byte(valueOf(rec)), &admin.PutOptions{TTL: rec.TTL.Duration(), IfRevision: new(node.Revision)})
	return err
}
