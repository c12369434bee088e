//go:build integration

package compat_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cli"
)

// Every command of a release still takes its arguments and flags, with the same defaults.
func TestGolden_Commands(t *testing.T) {
	root := cli.New(nil)
	root.InitDefaultCompletionCmd()
	wantFacts(t, "commands.txt", commandFacts(root))
}

func commandFacts(cmd *cobra.Command) (facts []string) {
	for count := range 4 {
		if !cmd.HasSubCommands() && cmd.ValidateArgs(slices.Repeat([]string{"x"}, count)) == nil {
			facts = append(facts, fmt.Sprintf("%s takes %d arguments", cmd.CommandPath(), count))
		}
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		name := cmd.CommandPath() + " --" + f.Name
		facts = append(facts, flagFacts(name, f)...)
		if cmd.PersistentFlags().Lookup(f.Name) != nil {
			facts = append(facts, name+" applies to subcommands")
		}
	})
	for _, sub := range cmd.Commands() {
		facts = append(facts, commandFacts(sub)...)
	}
	return facts
}

// flagFacts describes a flag by the values that it takes and not by its Go type, so that a flag may
// learn to take more, such as a list.
func flagFacts(name string, f *pflag.Flag) []string {
	facts := []string{fmt.Sprintf("%s defaults to %q", name, strings.Trim(f.DefValue, "[]"))}
	if f.Shorthand != "" {
		facts = append(facts, name+" is also -"+f.Shorthand)
	}
	if f.NoOptDefVal != "" {
		return append(facts, name+" takes no value")
	}
	for _, value := range []string{"7", "7s", "text"} {
		if f.Value.Set(value) == nil {
			facts = append(facts, name+" takes "+value)
		}
	}
	return facts
}

// The objects that --json and the admin API print keep their fields, including those that appear
// only during a failure.
func TestGolden_JSONFields(t *testing.T) {
	var facts []string
	for _, object := range []any{
		admin.Change{}, admin.Drain{}, admin.Election{}, admin.Error{}, admin.Event{}, admin.HeldJob{}, admin.Job{},
		admin.LockSummary{}, admin.Move{}, admin.Page[string]{}, admin.Pools{}, admin.Schedules{}, admin.Service{},
		admin.Shard{}, admin.Status{}, admin.Written{}, node.BackupInfo{}, node.RestoreReport{},
		admin.Entity{}, admin.EntityKind{}, admin.EntityMessage{}, admin.ScheduleRun{}, admin.UnhealthyInstances{},
		admin.EntityBacklog{}, admin.Task{}, admin.TaskSet{}, node.RecoveryPlan{}, admin.KeyHistory{},
		node.VerifyProgress{}, node.VerifyReport{}, admin.Page[admin.Record]{}, admin.LoopDetail{},
	} {
		facts = append(facts, typeFacts(fmt.Sprintf("%T", object), reflect.TypeOf(object))...)
	}
	wantFacts(t, "json.txt", facts)
}
