package app

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// withTwoDashes rewrites -name as --name. Package flag accepts both, while pflag reads -http as the
// letters h, t, t and p. The values of flags stay as they are, even if they begin with a dash.
func withTwoDashes(args []string, flags *pflag.FlagSet) []string {
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if !strings.HasPrefix(args[i], "-") || name == "" {
			continue
		}
		f := flags.Lookup(name)
		switch {
		case strings.HasPrefix(args[i], "--"):
		case f == nil && isShorthand(name, flags):
			f = finalShorthand(name, flags)
		default:
			args[i] = "-" + args[i]
		}
		if f != nil && f.NoOptDefVal == "" && !hasValue {
			i++ // The next argument is the value.
		}
	}
	return args
}

// isShorthand reports whether pflag has a meaning for an unknown name after one dash: a request for
// help, a flag of go test, or flags of one letter as in -vq and -n5.
func isShorthand(name string, flags *pflag.FlagSet) bool {
	return name == "h" || strings.HasPrefix(name, "test.") || flags.ShorthandLookup(name[:1]) != nil
}

// finalShorthand returns the flag of the last letter, or nil if that letter is part of a value.
func finalShorthand(letters string, flags *pflag.FlagSet) *pflag.Flag {
	for ; len(letters) > 1; letters = letters[1:] {
		if f := flags.ShorthandLookup(letters[:1]); f == nil || f.NoOptDefVal == "" {
			return nil
		}
	}
	return flags.ShorthandLookup(letters)
}
