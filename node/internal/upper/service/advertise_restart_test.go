package service

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// A node that restarts or bootstraps alone starts although no seed resolves.
func TestMachine_AwaitAddress_WithoutSeeds(t *testing.T) {
	for name, test := range map[string]struct {
		stored, join, want string
		bootstrap          int
	}{
		"KnownPeer":         {stored: `{"own":"[fd00::9]:1","peers":{"a":"[fd00::2]:1"}}`, join: "absent:1", want: "fd00::1"},
		"OnlyMember":        {stored: `{"own":"[fd00::1]:1"}`, join: "absent:1", want: "fd00::1"},
		"NewAddress":        {stored: `{"own":"10.0.0.9:1"}`, join: "absent:1", want: "10.0.0.1"},
		"EarlierGuess":      {stored: `{"own":"10.0.0.1:1"}`, join: "late:1", want: "fd00::1"},
		"DamagedFile":       {stored: `{"peers":`, join: "absent:1", want: "<nil>"},
		"BootstrapsAlone":   {bootstrap: 1, join: "absent:1", want: "10.0.0.1"},
		"AloneWithLateSeed": {bootstrap: 1, join: "late:1", want: "fd00::1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := node.Config{Dir: t.TempDir(), Join: []string{test.join}, Bootstrap: test.bootstrap, Logger: hclog.NewNullLogger()}
				if err := os.WriteFile(filepath.Join(c.Dir, "addresses.json"), []byte(test.stored), 0o600); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				began := time.Now()
				m := lateMachine("10.0.0.1 fd00::1", func() bool { return time.Since(began) > 3*time.Second })
				if got := m.awaitAddress(ctx, c); got.String() != test.want {
					t.Errorf("got the address %v, want %s", got, test.want)
				}
			})
		})
	}
}
