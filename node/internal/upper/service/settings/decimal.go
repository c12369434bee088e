package settings

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// ReadDecimals makes numeric flags ignore leading zeros. Otherwise "--shard 010", as a loop over
// seq -w produces it, would be octal and select shard 8.
func ReadDecimals(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if kind := f.Value.Type(); strings.HasPrefix(strings.TrimPrefix(kind, "u"), "int") {
			f.Value = decimal{f.Value}
		}
	})
}

type decimal struct{ pflag.Value }

func (d decimal) Set(s string) error {
	if d.Value.Set(regexp.MustCompile(`^0+(\d)`).ReplaceAllString(s, "$1")) != nil {
		bits := cmp.Or(strings.TrimLeft(d.Type(), "uint"), "64")
		return fmt.Errorf("give a whole number that is not negative and fits in %s bits", bits)
	}
	return nil
}
