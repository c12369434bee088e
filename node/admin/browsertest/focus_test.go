package browsertest

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// The keyboard's focus stays in the card of a lost node when the card changes its step.
func TestDashboard_CardKeepsFocus(t *testing.T) {
	t.Parallel()
	cl := newCluster(t, 3, patientConfig(1))
	b := newBrowser(t)
	b.open(cl.url + "/ui/nodes#token=" + token)
	b.await("all nodes are up", "document.querySelectorAll('#nodes .healthy').length == 3")
	check(cl.victim.Kill())
	b.press("[data-step=start] summary")
	b.screenshot("focus-before")
	check(cl.nodes[0].Remove(t.Context(), must(cl.nodes[0].FindMember("app-2")).ID))
	b.await("the card has changed its step", "document.querySelector('[data-step=add]')")
	b.screenshot("focus-after")
	if got := run(b, chromedp.Evaluate[string]("document.activeElement.dataset.step ?? document.activeElement.nodeName")); got != "add" {
		t.Errorf("got the focus on %s, want it on the card", got)
	}
}
