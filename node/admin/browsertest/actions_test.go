package browsertest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oarlock/oarlock/node"
)

// An engineer edits records and drains a node, and each page says what has become of the action. The steps share
// a node and a browser.
func TestDashboard_Actions(t *testing.T) {
	t.Parallel()
	c := patientConfig(1)
	c.Name, c.Bind, c.Dir, c.Bootstrap, c.Replicas = "app", "127.0.0.1:0", t.TempDir(), 1, 1
	n := open(t, c)
	check(n.Ready(t.Context()))
	_, url := serve(t, n)
	e := &engineer{browser: newBrowser(t), node: n, pages: url + "/ui/"}
	e.open(url + "/ui?utm_source=chat#token=" + token)
	e.awaitText("Shards by node")
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"RefusedValue", e.saveRefusedValue},
		{"EditSurvivesSignIn", e.loseSignIn},
		{"ListKeepsPlace", e.returnToList},
		{"CancelUndoesDrain", e.cancelDrain},
		{"UndoneDrainStaysUndone", e.watchUndoneDrain},
	} {
		t.Run(step.name, func(t *testing.T) {
			e.t = t
			step.run()
		})
	}
}

type engineer struct {
	*browser
	node  *node.Node
	pages string // the address of the dashboard
}

func (e *engineer) put(key, value string) {
	must(e.node.ShardAt(1).Put(e.t.Context(), key, []byte(value), nil))
}

// edit replaces the text of the editor.
func (e *engineer) edit(value string) {
	e.await("there is an editor", "(document.querySelector('textarea').select(), document.querySelector('textarea').focus(), true)")
	run(e.browser, chromedp.KeyEvent(value))
}

func (e *engineer) saveRefusedValue() {
	must(node.Typed[int]{Shard: e.node.ShardAt(1), Validate: func(price int) error {
		if price < 0 {
			return errors.New("the price is negative")
		}
		return nil
	}}.Live(e.t.Context(), "price", 10))
	e.open(e.pages + "record?key=price")
	e.edit("-1")
	e.press("main button.primary")
	e.await("the value is shown as refused", "/stored, but.*the price is negative/.test(document.querySelector('#report .bad').innerText)")
	e.screenshot("refused")
	run(e.browser, chromedp.Evaluate[bool]("window.samePage = true"))
	e.put("price", "25")
	e.await("the message is gone without a reload", "window.samePage && !document.querySelector('#report .notice, #refusal .notice')")
	e.press("a[href^=delete-record]")
	e.press("#confirm")
	e.awaitText("has changed meanwhile, so nothing was deleted")
	e.screenshot("conflict")
}

func (e *engineer) loseSignIn() {
	for _, signIn := range []func(){
		func() { e.enter("#token", token) },
		func() { run(e.browser, chromedp.Evaluate[string]("location.hash = 'token="+token+"'")) },
	} {
		e.put("greeting", "old")
		e.open(e.pages + "record?key=greeting")
		e.edit("good night")
		run(e.browser, chromedp.Evaluate[bool]("fetch('sign-out', {method: 'POST'}), true"))
		e.awaitText("Your edit is kept")
		e.screenshot("sign-in-ended")
		e.press("main button.primary")
		e.awaitText("Sign in to save it.")
		e.screenshot("sign-in-with-edit")
		signIn()
		e.awaitText(`The value of "greeting" is stored.`)
		if got := must(e.node.ShardAt(1).Get(e.t.Context(), "greeting")).Value; string(got) != "good night" {
			e.t.Errorf("got the value %q, want the edit", got)
		}
	}
}

func (e *engineer) returnToList() {
	for i := range 60 {
		e.put(fmt.Sprintf("invoice/%02d", i), "paid")
	}
	e.open(e.pages + "keys?prefix=invoice")
	e.press("a[href*='invoice%2F50']")
	e.awaitText("Revision\n")
	e.press("a[href^=delete-record]")
	e.press("#confirm")
	e.awaitText(`The record "invoice/50" is deleted.`)
	e.await("the list is where it was, and the message is in sight", `location.search.startsWith('?prefix=invoice&')
		&& [document.querySelector("a[href*='invoice%2F49']"), document.querySelector('#report')]
			.map(x => x.getBoundingClientRect()).every(box => box.top >= 0 && box.top < innerHeight)`)
	e.screenshot("back-in-list")
	e.open(e.pages + "locate?key=invoice/49")
	e.screenshot("found")
}

// beginDrain returns during a repeated request. No other node can take the replicas.
func (e *engineer) beginDrain() {
	e.open(e.pages + "drain?node=app")
	e.press("#confirm")
	e.awaitText("replicas left")
	run(e.browser, chromedp.Evaluate[bool](`(send => window.fetch = (...args) => (window.isRepeating = true, send(...args)))(fetch), true`))
	e.await("the page repeats the request", "window.isRepeating")
}

func (e *engineer) wantNoDrain() {
	e.t.Helper()
	if got := e.node.Status().Drain; got != "" {
		e.t.Errorf("got the drain state %q, want none", got)
	}
}

func (e *engineer) cancelDrain() {
	e.beginDrain()
	e.screenshot("drain")
	e.press("#cancel")
	e.awaitText("The node app is no longer draining.")
	e.screenshot("drain-canceled")
	e.wantNoDrain()
}

func (e *engineer) watchUndoneDrain() {
	e.beginDrain()
	check(e.node.Undrain(e.t.Context()))
	e.await("the page says that the drain was undone", "document.querySelector('#error').innerText.includes('undone')")
	e.screenshot("drain-undone")
	e.wantNoDrain()
}
