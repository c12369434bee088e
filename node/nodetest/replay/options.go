package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	commandPath    = "github.com/oarlock/oarlock/node/nodetest/replay"
	defaultTimeout = 10 * time.Minute
)

type options struct {
	first, last uint64 // seeds
	pkg         string
	run         string
	verbose     bool
	failFast    bool
	timeout     time.Duration

	// These are flags of the build.
	tags    string
	race    bool
	overlay string
}

// parseOptions reads the command line. It returns flag.ErrHelp after it has written the usage to out.
func parseOptions(args []string, out io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("replay", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // The caller prints the error.
	seeds := flags.String("seed", "1", "a seed, or a `range` such as 1-100")
	flags.StringVar(&o.run, "run", "", "run only the tests that match this `regexp`, as with go test")
	flags.BoolVar(&o.verbose, "v", false, "print the log of every test")
	flags.BoolVar(&o.failFast, "failfast", false, "stop after the first seed that fails")
	flags.DurationVar(&o.timeout, "timeout", defaultTimeout, "time limit for each seed")
	flags.StringVar(&o.tags, "tags", "", "build `tags`, as with go test")
	flags.BoolVar(&o.race, "race", false, "enable the race detector")
	flags.StringVar(&o.overlay, "overlay", "", "a `file` that replaces source files, as with go test")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		flags.SetOutput(out)
		flags.Usage()
	}
	if err != nil {
		return o, err
	}
	if flags.NArg() != 1 {
		return o, errors.New("give the flags first, and then one package, as in: -seed 1-100 -run TestX ./pkg")
	}
	o.pkg = flags.Arg(0)
	o.first, o.last, err = parseSeeds(*seeds)
	return o, err
}

func parseSeeds(s string) (first, last uint64, err error) {
	from, to, isRange := strings.Cut(s, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 64)
	last, errLast := strconv.ParseUint(to, 10, 64)
	if errFirst != nil || errLast != nil || last < first {
		return 0, 0, fmt.Errorf("-seed %s: give a number, or a rising range such as 1-100", s)
	}
	return first, last, nil
}

// buildFlags leaves out the flags that are not set, so that GOFLAGS can set them.
func (o options) buildFlags() []string {
	var flags []string
	if o.tags != "" {
		flags = append(flags, "-tags", o.tags)
	}
	if o.race {
		flags = append(flags, "-race")
	}
	return flags
}

// commandFor returns the shell command that replays one seed.
func (o options) commandFor(seed uint64) string {
	words := []string{"go", "run", commandPath, "-seed", fmt.Sprint(seed)}
	words = append(words, o.buildFlags()...)
	if o.overlay != "" {
		words = append(words, "-overlay", o.overlay)
	}
	if o.timeout != defaultTimeout {
		words = append(words, "-timeout", o.timeout.String())
	}
	if o.run != "" {
		words = append(words, "-run", o.run)
	}
	words = append(words, "-v", o.pkg)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// plainWord matches a word that a shell leaves unchanged.
var plainWord = regexp.MustCompile(`^[\w./,-]+$`)
