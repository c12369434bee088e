package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/transport/secure"
)

const shardHelp = `

The record is in the shard of its own key, unless --shard or --shard-key selects
another. Use the shard that your service uses.`

const changeHelp = shardHelp + ` Without either flag, the command
refuses if another shard has the key.`

func (a *app) getCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of a record",
		Long: `Print the value of a record. A file or pipe gets the exact bytes. On a terminal,
a value that is not plain text is quoted.` + shardHelp,
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(recordKeys),
	}, func(r *run) error {
		rec, err := ask(r, func(ctx context.Context) (admin.Record, error) { return r.client.Get(ctx, w, r.arg(0)) })
		if errors.Is(err, node.ErrNotFound) && w == (admin.Where{}) {
			r.warnOfOtherShards(r.arg(0))
			return fmt.Errorf("%w in the key's own shard: the list command searches all shards", err)
		} else if err != nil {
			return err
		}
		return r.result(rec, func() {
			switch value := string(valueOf(&rec)); {
			case !r.out.terminal:
				r.out.raw(value)
			case printable.Is(strings.NewReplacer("\n", " ", "\t", " ").Replace(value)):
				r.out.raw(strings.TrimSuffix(value, "\n") + "\n")
			default:
				r.out.line("%v", value)
			}
		})
	})
	whereFlags(cmd, &w)
	return cmd
}

func valueOf(rec *admin.Record) admin.Text {
	if rec == nil || rec.Value == nil {
		return ""
	}
	return *rec.Value
}

func (a *app) putCommand() *cobra.Command {
	var (
		w        admin.Where
		o        admin.PutOptions
		revision uint64
	)
	cmd := a.remote(&cobra.Command{
		Use:   "put KEY VALUE",
		Short: "Write a record",
		Long: `Write a record. If VALUE is -, the value is the exact bytes of standard input,
including a final line break. Put -- before a value that begins with a dash.` + changeHelp,
		Args: cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(recordKeys),
	}, func(r *run) error {
		if err := r.checkLifetime("ttl", o.TTL); err != nil {
			return err
		}
		value, err := r.readValue(r.arg(1))
		if err != nil {
			return fmt.Errorf("read the value: %w", err)
		}
		if len(value) > fsm.MaxValue {
			return fmt.Errorf("the value is %w: at most %s are allowed", node.ErrTooLarge, size(fsm.MaxValue))
		}
		if r.cmd.Flags().Changed("if-revision") {
			o.IfRevision = new(node.Revision(revision))
		}
		if err := r.checkOtherShards(w, r.arg(0)); err != nil {
			return err
		}
		written, err := ask(r, func(ctx context.Context) (admin.Written, error) { return r.client.Put(ctx, w, r.arg(0), value, &o) })
		if err != nil {
			return err
		}
		if written.LiveError != "" {
			r.log.line("Warning: the service refuses this value, and keeps its last valid value or its default: %v", written.LiveError)
		}
		if number := paddedNumber(value); number != "" {
			r.log.line("Warning: the value is %v, so Add refuses it. For a counter, write %v with printf or as an argument.", clip(admin.Text(value)), number)
		}
		return r.result(written, func() { r.out.line("Wrote %v in shard %v at revision %v.", r.arg(0), written.Shard, written.Revision) })
	})
	whereFlags(cmd, &w)
	cmd.Flags().DurationVar(&o.TTL, "ttl", 0, "delete the record after this long (default never)")
	cmd.Flags().Uint64Var(&revision, "if-revision", 0, "write only if the record is at `REVISION`; 0 means that it must not exist")
	return cmd
}

func (r *run) readValue(arg string) ([]byte, error) {
	if arg != standardStream {
		return []byte(arg), nil
	}
	in, err := r.stdin()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(in, fsm.MaxValue+1))
}

// paddedNumber returns the number in a value that only whitespace or its encoding keeps from being
// a counter. For any other value it returns "".
func paddedNumber(value []byte) string {
	number := strings.TrimSpace(string(secure.DecodeText(value)))
	if _, err := strconv.ParseInt(number, 10, 64); err != nil || number == string(value) {
		return ""
	}
	return number
}

func (a *app) deleteCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use: "delete KEY", Short: "Delete a record", Long: "Delete a record." + changeHelp,
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(recordKeys),
	}, func(r *run) error {
		if err := r.checkOtherShards(w, r.arg(0)); err != nil {
			return err
		}
		if err := r.confirm("The record %v is deleted.", r.arg(0)); err != nil {
			return err
		}
		written, err := ask(r, func(ctx context.Context) (admin.Written, error) { return r.client.Delete(ctx, w, r.arg(0)) })
		if err != nil {
			return err
		}
		if written.Revision == 0 {
			return fmt.Errorf("delete %q: %w in shard %d", r.arg(0), node.ErrNotFound, written.Shard)
		}
		return r.result(written, func() {
			r.out.line("Deleted %v in shard %v at revision %v.", r.arg(0), written.Shard, written.Revision)
		})
	})
	whereFlags(cmd, &w)
	return cmd
}

func (a *app) listCommand() *cobra.Command {
	var l listing
	cmd := a.remote(&cobra.Command{
		Use: "list [PREFIX]", Short: "List the records of all shards",
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: a.completeFirst(recordKeys),
	}, func(r *run) error {
		return list(r, r.client.Records, &l, nil, func(records []admin.Record) {
			headings := "SHARD KEY REVISION LIFETIME"
			if l.Values {
				headings += " VALUE"
			}
			t := r.out.table(headings)
			for _, rec := range records {
				cells := []any{rec.Shard, rec.Key, rec.Mod, ""}
				if rec.Ephemeral {
					cells[3] = "session"
				} else if rec.TTL > 0 {
					cells[3] = span(rec.TTL.Duration())
				}
				if l.Values {
					cells = append(cells, clip(valueOf(&rec)))
				}
				t.row(cells...)
			}
			r.end(t, "No records.")
		})
	})
	l.flags(cmd)
	cmd.Flags().BoolVar(&l.Values, "values", false, "include the values")
	return cmd
}

func (a *app) watchCommand() *cobra.Command {
	var (
		q     admin.WatchQuery
		from  uint64
		limit int
	)
	cmd := a.remote(&cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes to records as they happen",
		Long: `Print changes to records as they happen, until interrupted. Each line has the
kind of change, the shard, the revision, the key and the value. With --json, each
line is an object.`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: a.completeFirst(recordKeys),
	}, func(r *run) error {
		q.Prefix, q.From = r.arg(0), node.Revision(from)
		seen := 0
		for c, err := range r.client.Watch(r.ctx, q) {
			switch {
			case err != nil && r.ctx.Err() != nil && limit == 0:
				return nil // An interrupt or --timeout is the usual end.
			case err != nil:
				return err
			case c.Record == nil:
				continue
			case r.json:
				err = r.out.printJSON(c, "")
			case c.Type == "delete":
				r.out.line("delete  %v  %v  %v", c.Shard, c.Revision, c.Record.Key)
			default:
				r.out.line("put     %v  %v  %v  %v", c.Shard, c.Revision, c.Record.Key, valueOf(c.Record))
			}
			seen++
			if err != nil || r.out.err != nil || seen == limit {
				return err
			}
		}
		return nil
	})
	whereFlags(cmd, &q.Where)
	cmd.Flags().BoolVar(&q.Initial, "initial", false, "print the existing records first")
	cmd.Flags().Uint64Var(&from, "from", 0, "start at `REVISION` of one shard; 0 means now")
	cmd.Flags().IntVar(&limit, "limit", 0, "exit after `N` changes")
	return cmd
}
