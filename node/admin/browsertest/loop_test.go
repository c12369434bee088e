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

// An operator watches a loop's page while a key fails, pauses the loop, skips a round, and deletes the loop once
// it is retired. TestDashboard_OnCall opens that page during an outage.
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
	stop := startInvoices(t, n, name, &broken)

	b := newBrowser(t)
	b.open(address + "/ui/loops#token=" + token)
	b.press(`a[href='loop?name=` + url.QueryEscape(name) + `']`)
	b.awaitText("ended at")
	b.awaitText("Finished in 4 of 4 parts (shards or partitions), with 40 keys done")
	b.screenshot("loop-healthy")

	broken.Store(true)
	b.awaitText("customer/<i>7")
	b.awaitText("the card <img src=x> was declined")
	b.await("no text has become markup", "!document.querySelector('main :is(b, i, img)')")
	b.screenshot("loop-failing")

	for _, step := range []struct{ action, result string }{
		{"pause-loop", "The loop is paused."},
		{"skip-loop-rounds", "The rounds were skipped."},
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

// startInvoices runs a loop with a schedule. One of its keys fails while broken is set.
func startInvoices(t *testing.T, n *node.Node, name string, broken *atomic.Bool) (stop func()) {
	var customers []string
	for i := range 40 {
		customers = append(customers, fmt.Sprint("customer/<i>", i))
	}
	ctx, stop := context.WithCancel(t.Context())
	go sweep.Loop{ // Stops with ctx.
		Name: name, Schedule: cron.Every(10 * time.Second), Pool: must(pool.Open(ctx, n, "workers", 4)),
		Keys: func(context.Context) ([]string, error) { return customers, nil },
		Do: func(_ context.Context, _ sweep.Part, key string) error {
			if broken.Load() && strings.HasSuffix(key, ">7") {
				return errors.New("charge: the card <img src=x> was declined")
			}
			return nil
		},
	}.Run(ctx, n)
	return stop
}
