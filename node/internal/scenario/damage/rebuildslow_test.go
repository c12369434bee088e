//go:build integration

package damage_test

import (
	"os"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
)

// withSecret adds the round trips of TLS to every connection.
func withSecret(c *node.Config) {
	defaultWait(c)
	c.Secret = []byte("0123456789abcdefs3cret!xs3cret!y")
}

// spreadOverContinents gives every link a round trip of 300 ms.
func (s *site) spreadOverContinents() {
	for i := range 3 {
		s.Delay(i, (i+1)%3, 150*time.Millisecond, 0)
	}
	time.Sleep(15 * time.Second) // The timeouts adapt.
}

// A node that cannot run has enough time to ask a distant cluster.
func TestRebuild_AcrossContinents(t *testing.T) {
	for name, damage := range map[string]func(*site){ // Each function ends with the start that must rebuild node 2.
		"CannotOpen": func(s *site) {
			s.breakDatabase(2)
			s.spreadOverContinents()
			s.Restart(2)
		},
		"CannotOpenWithFinding": func(s *site) {
			damages()["FlippedBit"](s)
			s.wantBlamed()
			s.breakDatabase(2)
			s.spreadOverContinents()
			s.Restart(2)
		},
		"KeepsFailingAfterOpen": func(s *site) {
			s.Close(2)
			s.must(os.RemoveAll(s.files(2, "raft")[0]))
			s.spreadOverContinents()
			s.supervise(2)
			time.Sleep(5 * time.Second)
			s.Kill(2)
			s.Restart(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, withSecret, func(t *testing.T, s *site) {
				s.write(3)
				former := s.Node(2).ID()
				damage(s)
				if s.Node(2).ID() == former {
					t.Fatalf("got the old ID %s, want a rebuild", former)
				}
				s.Heal()
				s.wantThreeGoodCopies()
			})
		})
	}
}
