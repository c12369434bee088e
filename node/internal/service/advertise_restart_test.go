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

// A member restarts although no seed resolves, because its last known peers show the right address.
func TestMachine_AwaitAddress_Restart(t *testing.T) {
	for name, test := range map[string]struct{ stored, want string }{
		"KnownPeer":    {`{"own":"[fd00::9]:1","peers":{"a":"[fd00::2]:1"}}`, "fd00::1"},
		"NoRoute":      {`{"own":"[fd00::9]:1","peers":{"a":"[fd00::3]:1"}}`, "<nil>"},
		"EarlierGuess": {`{"own":"10.0.0.1:1"}`, "<nil>"},
		"DamagedFile":  {`{"peers":`, "<nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := node.Config{Dir: t.TempDir(), Join: []string{"absent:1"}, Logger: hclog.NewNullLogger()}
				if err := os.WriteFile(filepath.Join(c.Dir, "addresses.json"), []byte(test.stored), 0o600); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				m := lateMachine("10.0.0.1 fd00::1", func() bool { return false })
				if got := m.awaitAddress(ctx, c); got.String() != test.want {
					t.Errorf("got the address %v, want %s", got, test.want)
				}
			})
		})
	}
}
