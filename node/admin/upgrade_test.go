package admin_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The status and the dashboard show the time for a rollback, until an operator finishes the upgrade.
func TestHandler_FinishUpgrade(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Formats: []uint32{6}}, func(t *testing.T, c *nodetest.Cluster) {
		c.Shutdown(0)
		c.Binary(0, 7)
		c.Restart(0)
		time.Sleep(10 * time.Second)
		s := serve(t, c.Node(0), tokens())
		s.want("GET v1/status", "", http.StatusOK, `"remaining_seconds"`)
		s.want("GET ui/overview", "", http.StatusOK, "A rollback remains possible for about 2d 23h")
		s.want("POST ui/finish-upgrade", "", http.StatusSeeOther, "")
		if got := must(s.Status(t.Context())); got.Format != 7 || got.Upgrade != nil {
			t.Errorf("got format %d and the upgrade %+v, want 7 and none", got.Format, got.Upgrade)
		}
		if page := s.want("GET ui/overview", "", http.StatusOK, "format 7"); strings.Contains(page.body, "rollback") {
			t.Error("the overview still offers a rollback")
		}
	})
}
