package app

import (
	"cmp"
	"flag"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// Flags are the node's settings among the flags of a program. [AddFlags] creates them.
type Flags struct {
	values *flags
	prefix string
	err    error // of a value that package flag must not print
}

// AddFlags defines the node's flags in set, or in flag.CommandLine if set is nil. Each name begins with
// prefix, so the prefix "oarlock-" gives -oarlock-dir, -oarlock-bind and so on. A name that set already
// has stays the program's. Parse the set, and then call [Flags.Load].
//
// These are the flags of [Main], except for --dev and those for HTTP listeners, the log and the exit code.
// Their environment variables, such as OARLOCK_DIR and OARLOCK_SECRET, do not depend on the prefix.
func AddFlags(set *flag.FlagSet, prefix string) *Flags {
	set = cmp.Or(set, flag.CommandLine)
	f := &Flags{values: newServiceFlags(), prefix: prefix}
	described := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.values.AddTo(described)
	described.VisitAll(func(setting *pflag.Flag) {
		if set.Lookup(prefix+setting.Name) == nil {
			f.define(set, setting)
		}
	})
	return f
}

// newServiceFlags returns the flags without those for what a program with its own main decides.
func newServiceFlags() *flags {
	omitted := []string{"dev", "http", "listen", "listen-cert-file", "listen-key-file", "log-level", "json", "fatal-exit-code"}
	f := newFlags()
	all := f.Set
	f.Set = pflag.NewFlagSet("", pflag.ContinueOnError)
	all.VisitAll(func(setting *pflag.Flag) {
		if !slices.Contains(omitted, setting.Name) {
			setting.Usage = strings.TrimSuffix(setting.Usage, devDelayUsage)
			f.Set.AddFlag(setting)
		}
	})
	return f
}

func (f *Flags) define(set *flag.FlagSet, setting *pflag.Flag) {
	name, usage := f.prefix+setting.Name, f.addPrefixes(setting.Usage)
	assign := func(value string) error {
		if err := settings.Check(setting, value); err != nil {
			f.err = err
			return nil
		}
		setting.Changed = true
		return setting.Value.Set(value)
	}
	if setting.Value.Type() == "bool" {
		set.BoolFunc(name, usage, assign)
		return
	}
	if setting.Value.Type() == "duration" && setting.DefValue != "0s" {
		usage += " (default " + setting.DefValue + ")"
	}
	set.Func(name, usage, assign)
}

// Load returns the arguments for [Open], which the program may still change. It reads the flags, the
// environment variables of the flags that were not given, and the files with the secret and the admin
// token. Call it once, after the flags have been parsed.
func (f *Flags) Load() (node.Config, *ServiceOptions, error) {
	if f.err != nil {
		return node.Config{}, nil, f.reword(f.err, f.err.Error())
	}
	config, err := f.values.Load(processInput())
	if err != nil {
		return node.Config{}, nil, f.reword(err, err.Error())
	}
	opts, err := f.options(config)
	if err != nil {
		return node.Config{}, nil, f.reword(err, err.Error())
	}
	return config, opts, nil
}

func (f *Flags) options(config node.Config) (_ *ServiceOptions, err error) {
	v := f.values
	if err := v.Check(); err != nil {
		return nil, err
	}
	if _, err := v.budget(config); err != nil {
		return nil, err
	}
	// Open chooses the defaults, because the program may still change the drain timeout.
	opts := &ServiceOptions{flags: f}
	if v.Given("shutdown-timeout") {
		opts.ShutdownTimeout = v.ShutdownTimeout
	}
	if v.Given("shutdown-delay") {
		opts.ShutdownDelay = cmp.Or(v.delay, -1)
	}
	opts.Admin.Authorize, err = v.Authorizer(processInput())
	return opts, err
}

// paused returns the value of --pause-tasks. f may be nil.
func (f *Flags) paused() pausedTasks {
	if f == nil {
		return nil
	}
	return f.values.paused
}

// explain replaces the fields of node.Config in an error with their flags. f may be nil.
func (f *Flags) explain(err error) error {
	if f == nil {
		return err
	}
	return f.reword(err, f.values.Explain(err).Error())
}

func (f *Flags) reword(err error, text string) error {
	return &rewordedError{cause: err, text: f.addPrefixes(text)}
}

// addPrefixes gives the flags in a text the names that they have in the program.
func (f *Flags) addPrefixes(text string) string {
	return regexp.MustCompile(`\B--[a-z-]+`).ReplaceAllStringFunc(text, func(mention string) string {
		name := strings.TrimPrefix(mention, "--")
		if f.values.Set.Lookup(name) == nil {
			return mention
		}
		return "--" + f.prefix + name
	})
}

// A rewordedError has another text than its cause.
type rewordedError struct {
	cause error
	text  string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
