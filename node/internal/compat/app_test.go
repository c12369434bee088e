//go:build integration

package compat_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/app"
)

// A program on package app keeps its flags, with their arguments, variables and defaults.
func TestGolden_AppFlags(t *testing.T) {
	var help strings.Builder
	must(t, app.Run(t.Context(), []string{"--help"}, &app.Options{Stdout: &help}, func(context.Context, *app.App) error { return nil }))
	line := regexp.MustCompile(`(?m)^ +(--\S+( \S+)?)  +(.*)`)
	var facts []string
	for _, m := range line.FindAllStringSubmatch(help.String(), -1) {
		facts = append(facts, usageFacts(m[1], m[3])...)
	}
	wantFacts(t, "app.txt", facts)
}

// usageFacts lists the variable and the default that a flag's help names.
func usageFacts(name, usage string) (facts []string) {
	for _, detail := range regexp.MustCompile(`\$OARLOCK_\w+|\(default [^ ]+\)`).FindAllString(usage, -1) {
		facts = append(facts, name+" has "+detail)
	}
	return facts
}

// A program with its own main function keeps the flags of app.AddFlags and the routes of app.Open.
func TestGolden_Embedded(t *testing.T) {
	set := flag.NewFlagSet("", flag.ContinueOnError)
	flags := app.AddFlags(set, "o-")
	var facts []string
	set.VisitAll(func(f *flag.Flag) {
		_, isSwitch := f.Value.(interface{ IsBoolFlag() bool })
		facts = append(facts, fmt.Sprintf("-%s takes a value: %v", f.Name, !isSwitch))
		facts = append(facts, usageFacts("-"+f.Name, f.Usage)...)
	})

	must(t, set.Parse([]string{"-o-dir", t.TempDir(), "-o-bind=127.0.0.1:0", "-o-bootstrap=1", "-o-shards=1"}))
	config, opts, err := flags.Load()
	must(t, err)
	config.Logger = hclog.NewNullLogger()
	service, err := app.Open(t.Context(), config, nil, opts)
	must(t, err)
	defer service.Close()
	must(t, service.Node.Ready(t.Context()))
	for _, path := range []string{"/", "/livez", "/readyz", "/metrics", "/v1/status", "/v1/record?key=k"} {
		facts = append(facts, fmt.Sprintf("before Run: GET %s %d", path, serve(service.Handler(), http.MethodGet, path).Code))
	}
	startup := serve(service.Handler(), http.MethodGet, "/startupz") // Its status depends on timing.
	facts = append(facts, fmt.Sprint("serves /startupz: ", startup.Code != http.StatusNotFound))
	wantFacts(t, "embedded.txt", facts)
}
