package browsertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oarlock/oarlock/node/sweep"
)

// An on-call engineer follows a cluster from health into an outage, and no page misleads. The steps share a
// cluster and a browser, and depend on their order.
func TestDashboard_OnCall(t *testing.T) {
	t.Parallel()
	cl := newCluster(t, 3, patientConfig(16))
	s := &shift{cluster: cl, browser: newBrowser(t)}
	s.startProxy(t)
	// The record and the lock are not in the shard that their name selects.
	s.shard = cl.nodes[0].Shard(invoice).ID()%16 + 1
	must(cl.nodes[0].ShardAt(s.shard).Put(t.Context(), invoice, nil, nil))
	must(cl.nodes[0].ShardAt(s.shard).Lock(t.Context(), invoice, nil))
	must(cl.nodes[0].Backup(t.Context(), io.Discard, nil))
	go sweep.Loop{ // stops with the test
		Name: "reminders", Every: time.Minute,
		Keys: func(context.Context) ([]string, error) { return []string{"acme"}, nil },
		Do:   func(context.Context, sweep.Part, string) error { return nil },
	}.Run(t.Context(), cl.nodes[0])

	for _, step := range []struct {
		name string
		run  func()
	}{
		{"SignInKeepsLink", s.signIn},
		{"FindSearchesAllShards", s.find},
		{"AgeIsLowerBound", s.readAge},
		{"FrozenNodeLooksStale", s.freeze},
		{"RestartSentence", s.loseFirstNode},
		{"CountsAgreeWithNodes", s.loseSecondNode},
		{"UnreadableIsNotEmpty", s.readUnreadable},
		{"CauseComesFirst", s.openLists},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			s.t = t
			step.run()
		})
		if !passed {
			return
		}
	}
}

const invoice = "invoice/acme"

// A shift is an engineer's browser, which reaches the first node through a proxy.
type shift struct {
	*cluster
	*browser
	pages  string // the address of the dashboard
	frozen atomic.Bool
	shard  int // of the invoice
}

// startProxy lets the test freeze the node, as far as the browser can tell.
func (s *shift) startProxy(t *testing.T) {
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(s.url)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for tick := time.Tick(100 * time.Millisecond); s.frozen.Load() && t.Context().Err() == nil; {
			<-tick
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.pages = proxy.URL + "/ui/"
}

// wantNoText fails if the page shows one of the texts.
func (s *shift) wantNoText(texts ...string) {
	s.t.Helper()
	page := run(s.browser, chromedp.Evaluate[string]("document.body.innerText"))
	for _, text := range texts {
		if strings.Contains(page, text) {
			s.t.Errorf("got %q in the page, want it absent:\n%s", text, page)
		}
	}
}

func (s *shift) signIn() {
	const arrived = "location.href.endsWith('/locate?key=a%2Fb') && document.querySelector('#location')"
	s.open(s.pages + "locate?key=a/b")
	s.awaitText("admin.Options.Authorize")
	s.screenshot("sign-in")
	s.enter("#token", token)
	s.await("the link is open", arrived)

	s.press("[action=sign-out] button")
	s.awaitText("Access token")
	s.open(s.pages + "locate?key=a/b")
	run(s.browser, chromedp.Evaluate[string]("location.hash = 'token="+token+"'"))
	s.await("the link is open, without the token", arrived)
}

func (s *shift) find() {
	s.open(s.pages + "locate?key=" + invoice)
	s.awaitText(fmt.Sprintf("in shard %d, at revision", s.shard))
	s.awaitText(fmt.Sprintf("in shard %d, held by app-0", s.shard))
	s.screenshot("find")
	s.open(s.pages + "record?key=" + invoice)
	s.awaitText(fmt.Sprintf("shard %d, where your service", s.shard))
	s.wantNoText("Create")
	s.screenshot("elsewhere")
}

// readAge needs no move of the shard, because the page cannot tell whether there has been one.
func (s *shift) readAge() {
	s.open(s.pages + "locks")
	s.awaitText("app-0 for at least")
}

// freeze leaves an editor open, of which only parts are refreshed.
func (s *shift) freeze() {
	s.open(s.pages + fmt.Sprintf("record?key=%s&shard=%d", invoice, s.shard))
	s.frozen.Store(true)
	began := time.Now()
	s.await("the page is stale", "document.querySelector('#chip[data-stale]') && document.body.innerText.includes('Not updated since')")
	if took := time.Since(began); took > 20*time.Second { // The request itself would wait for 30 s.
		s.t.Errorf("got the notice after %v, want it within seconds", took)
	}
	s.screenshot("frozen")
	s.frozen.Store(false)
	s.await("the page is current", "!document.querySelector('[data-stale]') && document.querySelector('#offline').hidden")
}

// loseFirstNode also leaves a word of the health card selected.
func (s *shift) loseFirstNode() {
	s.open(s.pages + "overview")
	s.awaitText("One node may be restarted now.")
	s.awaitText("reminders")
	s.screenshot("no-node-down")
	run(s.browser, chromedp.Evaluate[bool]("getSelection().selectAllChildren(document.querySelector('#health dt')), true"))
	check(s.victim.Kill())
	s.awaitText("Do not restart a running node now: the cluster is degraded: node app-2")
	s.wantNoText("survives the failure")
	s.awaitText("add a node")
	s.await("the word is still selected", "getSelection().toString() == 'Failure tolerance'")
	s.screenshot("one-node-down")
}

func (s *shift) loseSecondNode() {
	check(s.nodes[1].Close())
	s.await("the verdict has changed", "document.querySelector('#health.unavailable') && document.querySelector('#chip .unavailable')")
	s.wantNoText("of 16 shards fail", "add a node")
	s.screenshot("second-node-fails")
	s.awaitText("Nodes app-1 and app-2 are down.")
}

func (s *shift) readUnreadable() {
	s.awaitText("The time cannot be read now")
	s.await("the loops cannot be read", "document.querySelector('#loops').innerText.includes('cannot be read')")
	s.wantNoText("None is known", "Config.Join")
	s.screenshot("two-nodes-down")
	s.open(s.pages + "why?key=" + invoice)
	s.awaitText("The history cannot be read now.")
	s.await("the history keeps itself up to date", "'refresh' in document.body.dataset")
	s.screenshot("history-in-outage")
}

func (s *shift) openLists() {
	for _, page := range []string{"locks", "keys", "cron", "loops", "loop?name=reminders"} {
		s.open(s.pages + page)
		s.await("the cause and the next step come first", "/^All shards have stopped.*Cause: Nodes.*Next step: Start/s.test(document.querySelector('main').innerText)")
		s.wantNoText("interrupted", "has no owner", "There are no", "No process runs")
		s.screenshot(strings.TrimSuffix(page, "?name=reminders") + "-in-outage")
	}
}
