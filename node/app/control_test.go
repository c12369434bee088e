package app

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"
)

// Neither parser prints what follows a control character in a flag.
func TestFlags_ControlCharacters(t *testing.T) {
	args := []string{"--shards", "4\rSECRET=hush"}
	var out strings.Builder
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(&out)
	added := AddFlags(set, "")
	parseErr := set.Parse(args)
	_, _, loadErr := added.Load()
	mainErr := newFlags().parse(args, flag.NewFlagSet("", flag.ContinueOnError), io.Discard)
	for _, got := range []string{fmt.Sprint(&out, parseErr, loadErr), fmt.Sprint(mainErr)} {
		if strings.Contains(got, "hush") || !strings.Contains(got, "--shards has a control character") {
			t.Errorf("got %s, want an error that names the flag and the control character", got)
		}
	}
}
