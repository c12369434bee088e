//go:build integration

package damage_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
)

// page returns the text of a page of node 0's dashboard, including the parts that are folded away.
func (s *site) page(name string) string {
	allowAll := func(*http.Request) (admin.Access, error) {
		return admin.Access{Permissions: admin.AllPermissions()}, nil
	}
	w := httptest.NewRecorder()
	admin.Handler(s.Node(0), &admin.Options{Authorize: allowAll}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/ui/"+name, nil))
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(w.Body.String(), " ")
	return html.UnescapeString(strings.Join(strings.Fields(text), " "))
}

func (s *site) wantInPage(name string, texts ...string) {
	s.t.Helper()
	page := s.page(name)
	for _, text := range texts {
		if !strings.Contains(page, text) {
			s.t.Errorf("got the page %s, want %q", page, text)
		}
	}
}

func (s *site) wantNotInPage(name string, texts ...string) {
	s.t.Helper()
	page := s.page(name)
	for _, text := range texts {
		if strings.Contains(page, text) {
			s.t.Errorf("got the page %s, want no %q", page, text)
		}
	}
}

// While damage is the only obstacle, Health, the page and the command ask for the restart of that node, and allow no
// other restart. They stop asking once a restart has not helped.
func TestAdvice_Damage(t *testing.T) {
	const restart = "ake a backup, then restart node node-2 and no other"
	runSite(t, nil, func(t *testing.T, s *site) {
		damages()["FlippedBit"](s)
		s.wantBlamed()
		time.Sleep(10 * time.Second)
		s.wantProblem(0, "t"+restart)
		s.wantInPage("nodes", "T"+restart+".")
		s.wantNotInPage("overview", "Do not restart", "may be restarted")
		if health(t, s.Node(0)).OnlyWorkFails {
			t.Error("got OnlyWorkFails, want the damage to block oarlock wait")
		}

		s.Close(2)
		s.must(os.Mkdir(filepath.Join(s.dir(2), "aside-"+s.Node(0).ID()), 0o700))
		s.Restart(2)
		defer s.Kill(2) // nodetest would read the damage.
		time.Sleep(10 * time.Second)
		s.wantInPage("overview", "Do not restart a running node now", "keep all nodes running")
		s.wantNotInPage("overview", restart, "restart the node")
	})
}

// The page asks for nothing while a node rebuilds itself. If a second node is down on the same day, its card says
// that no further rebuild is possible.
func TestAdvice_Rebuild(t *testing.T) {
	const spent = "has used the cluster's one rebuild in 24 hours"
	runSite(t, defaultWait, func(_ *testing.T, s *site) {
		former := s.Node(2).ID()
		s.breakDatabase(2)
		time.Sleep(10 * time.Second)
		s.wantInPage("overview", "If it does not start, read its log")
		s.wantNotInPage("overview", spent)

		s.Restart(2)
		time.Sleep(5 * time.Second)
		s.wantInPage("overview", "Node node-2 is rebuilding itself", "needs nothing")
		s.wantNotInPage("overview", "being replaced", "Remove the old", "remove the old")
		s.wantThreeGoodCopies()
		s.wantInPage("timeline", "node-2 ("+former[:8]+") is no longer assigned", "node-2 ("+s.Node(2).ID()[:8]+") was assigned")

		s.breakDatabase(1)
		s.wantRefusal(1, spent, true)
		time.Sleep(10 * time.Second)
		s.wantInPage("overview", "If it does not start, read its log", "node-2 "+spent, "cannot start, replace the node")
		s.wantNotInPage("overview", "catches up by itself")
	})
}
