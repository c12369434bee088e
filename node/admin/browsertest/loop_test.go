package browsertest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// An operator watches a loop's page while a key fails. The operator finds, retries and drops that key, runs another
// key again, pauses the loop, skips a round, and deletes the loop once it is retired.
// TestDashboard_OnCall opens that page during an outage.
func TestDashboard_Loop(t *testing.T) {
	t.Parallel()
	const name = "invoices/<b>eu?"
	c := patientConfig(2)
	c.Name = "app-0"
	c.Bind = "127.0.0.1:0"
	c.Dir = t.TempDir()
	c.Bootstrap = 1
	c.Replicas = 1
	n := open(t, c)
	check(n.Ready(t.Context()))
	_, address := serve(t, n)
	var broken atomic.Bool
	var guestCalls atomic.Int32
	stop := startInvoices(t, n, name, &broken, &guestCalls)

	b := newBrowser(t)
	b.open(address + "/ui/loops#token=" + token)
	b.press(`a[href='loop?name=` + url.QueryEscape(name) + `']`)
	b.awaitText("ended at")
	b.awaitText("40 of 40 keys done (100%)")
	b.awaitText("Finished in 4 of 4 parts")
	b.await("a round has finished", "document.querySelector('.scroll tbody').innerText.includes('finished')")
	b.screenshot("loop-healthy")

	broken.Store(true)
	b.awaitText("customer/<i>7")
	b.awaitText("the card <img src=x> was declined")
	b.await("no text has become markup", "!document.querySelector('main :is(b, i, img)')")
	b.screenshot("loop-failing")

	b.press("a[href^=loop-keys]")
	b.enter("#search", "<I>8")
	b.awaitText("No such key is failing.")
	b.await("the field is empty", "(document.querySelector('#search').value = '', true)")
	b.enter("#search", "<I>7")
	b.awaitText("1 key on this page")
	b.await("no text has become markup", "!document.querySelector('main :is(b, i, img)')")
	b.press("a[href^=retry-loop-key]")
	b.press("#confirm")
	b.awaitText(`The key "customer/<i>7" has not succeeded`)
	b.await("the search is kept", "document.querySelector('#search').value == '<I>7'")
	b.screenshot("loop-keys")
	b.press("a[href^=drop-loop-debts]")
	b.awaitText("This cannot be undone.")
	b.screenshot("loop-drop")
	b.press("#confirm")
	b.awaitText(`The key "customer/<i>7" will not run for the rounds`)

	b.press("h1 a")
	b.enter("#redo-key", "a <b>guest")
	b.press("#confirm")
	b.awaitText(`The key "a <b>guest" has run for 1 round`)
	if got := guestCalls.Load(); got != 1 {
		t.Errorf("got %d calls for a key that was run again, want 1", got)
	}

	for _, step := range []struct{ action, result string }{
		{"pause-loop", "The loop is paused."},
		{"skip-loop-rounds", "The rounds were skipped"},
		{"resume-loop", "The loop was resumed."},
	} {
		b.press("a[href^=" + step.action + "]")
		b.press("#confirm")
		b.awaitText(step.result)
		b.await("the loop's page is open again", "document.querySelector('h1').innerText == `"+name+"`")
		b.screenshot(step.action)
	}

	stop()
	b.awaitText("No process runs this loop.")
	b.screenshot("loop-retired")
	b.press("a[href^=delete-loop]")
	b.press("#confirm")
	b.awaitText("There are no loops.")
}

// startInvoices runs a loop with a schedule. One of its keys fails while broken is set. guestCalls counts the
// calls for keys that are not listed.
func startInvoices(t *testing.T, n *node.Node, name string, broken *atomic.Bool, guestCalls *atomic.Int32) (stop func()) {
	var customers []string
	for i := range 40 {
		customers = append(customers, fmt.Sprint("customer/<i>", i))
	}
	ctx, stop := context.WithCancel(t.Context())
	go sweep.Loop{ // Stops with ctx.
		Name: name, Schedule: cron.Every(10 * time.Second), Pool: must(pool.Open(ctx, n, "workers", 4)),
		Keys: func(context.Context) ([]string, error) { return customers, nil },
		Do: func(_ context.Context, _ sweep.Part, key string) error {
			if !strings.HasPrefix(key, "customer/") {
				guestCalls.Add(1)
			}
			if broken.Load() && strings.HasSuffix(key, ">7") {
				return errors.New("charge: the card <img src=x> was declined")
			}
			return nil
		},
	}.Run(ctx, n)
	return stop
}
