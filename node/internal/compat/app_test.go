//go:build integration

package compat_test

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/app"
)

// A program on package app keeps its flags, with their arguments, variables and defaults.
func TestGolden_AppFlags(t *testing.T) {
	var help strings.Builder
	must(t, app.Run(t.Context(), []string{"--help"}, &app.Options{Stdout: &help}, func(context.Context, *app.App) error { return nil }))
	flag := regexp.MustCompile(`(?m)^ +(--\S+( \S+)?)  +(.*)`)
	detail := regexp.MustCompile(`\$OARLOCK_\w+|\(default [^ ]+\)`)
	var facts []string
	for _, m := range flag.FindAllStringSubmatch(help.String(), -1) {
		for _, d := range detail.FindAllString(m[3], -1) {
			facts = append(facts, m[1]+" has "+d)
		}
	}
	wantFacts(t, "app.txt", facts)
}
