package browsertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

const hostile = "<img src=x onerror='window.injected=1'>\x1b[31m\xff"

// An operator signs in, frees a stuck lock with the keyboard, and watches a node die.
func TestDashboard(t *testing.T) {
	t.Parallel()
	cl := newCluster(t, 4, patientConfig(16))
	populate(t, cl)
	stuck := must(cl.nodes[1].Shard("acme").Lock(t.Context(), "invoice/acme", nil))
	granted := make(chan error, 1)
	go func() { // stops when the lock is granted or the test ends
		_, err := cl.nodes[2].Shard("acme").Lock(t.Context(), "invoice/acme", nil)
		granted <- err
	}()

	b := newBrowser(t)
	b.open(cl.url + "/#token=" + token)
	b.await("the cluster is healthy", "document.querySelector('#health.healthy') && !location.hash")
	b.await("the victim owns shards", "document.querySelector('[data-node=app-3] .owner') && !document.querySelector('#grid .down')")
	b.screenshot("healthy")
	lookAround(b, cl)
	visitPages(b, cl)

	b.open(cl.url + "/ui/locks?waiting=true")
	b.awaitText("app-2")
	b.press("a[href^=force-release]")
	b.awaitText("Force release?")
	b.screenshot("confirm")
	if err := stuck.Check(); err != nil {
		t.Fatalf("before the confirmation: got %v, want the lock held", err)
	}
	b.press("#confirm")
	b.awaitText(`The lock "invoice/acme" was taken from app-1.`)
	<-stuck.Done()
	if err := <-granted; err != nil || !errors.Is(stuck.Check(), node.ErrLost) {
		t.Errorf("got %v for the waiter and %v for the holder, want nil and ErrLost", err, stuck.Check())
	}

	b.open(cl.url + "/ui/overview")
	run(b, chromedp.Evaluate[bool]("window.samePage = true"))
	check(cl.victim.Kill())
	b.await("the grid shows the failure without a reload", `window.samePage
		&& document.querySelector('#health.degraded') && document.querySelector('[data-node=app-3] .down')
		&& !document.querySelector('[data-node=app-3] .owner') && document.querySelectorAll('#grid .owner').length == 17`)
	b.awaitText("app-3 failed")
	b.screenshot("degraded")
	background := "getComputedStyle(document.body).backgroundColor"
	light := run(b, chromedp.Evaluate[string](background))
	b.press("#theme")
	b.await("the theme has changed", background+" != '"+light+"'")
	b.screenshot("dark")

	// No node can take the replicas, so the page keeps the drain going and shows the obstacle.
	b.open(cl.url + "/ui/drain?node=app-2")
	b.press("#confirm")
	b.awaitText("start another")
	b.await("the page repeats the request", "performance.getEntriesByType('resource').some(r => r.name.includes('drain?'))")
	b.open(cl.url + "/ui/overview")
	b.awaitText("app-2 began to drain")
	b.screenshot("draining")

	cl.server.Close()
	b.awaitText("the node does not answer")
}

// After a restore, every page shows the job hold until an operator resumes the jobs. The page of a
// drain waits for a new node, and then reports the end.
func TestDashboard_RestoreAndDrain(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("set OARLOCK_NIGHTLY=1 to wait for a new node's replicas")
	}
	ctx, c := t.Context(), patientConfig(1)
	c.Name, c.Bind, c.Dir, c.Bootstrap, c.Replicas = "old", "127.0.0.1:0", t.TempDir(), 1, 1
	old := open(t, c)
	check(old.Ready(ctx))
	var file bytes.Buffer
	must(old.Backup(ctx, &file, nil))
	check(old.Close())
	c.Name, c.Dir, c.Bootstrap = "restored", t.TempDir(), 0
	must(node.Restore(ctx, c.Dir, []io.ReadSeeker{bytes.NewReader(file.Bytes())}, nil))
	n := open(t, c)
	check(n.Ready(ctx))
	ran := make(chan error, 1)
	go func() { // stops once the job has run or the test ends
		_, err := n.ShardAt(1).RunOnce(ctx, "invoice/may", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
		ran <- err
	}()

	_, url := serve(t, n)
	b := newBrowser(t)
	b.open(url + "/ui/jobs#token=" + token)
	b.awaitText("Jobs are held")
	b.awaitText("invoice/may")
	b.screenshot("held")
	b.press("a[href=resume-jobs]")
	b.awaitText("Resume jobs?")
	if len(ran) > 0 {
		t.Fatal("the job ended before the confirmation")
	}
	b.press("#confirm")
	b.awaitText("Jobs are no longer held.")
	b.await("the banner is gone", "!document.querySelector('.hold')")
	check(<-ran)

	b.open(url + "/ui/drain?node=restored")
	b.press("#confirm")
	b.awaitText("2 replicas left")
	c.Name, c.Dir, c.Join = "new", t.TempDir(), []string{n.Addr()}
	open(t, c)
	b.awaitText("The node restored is drained")
	b.screenshot("drained")
	if got := n.Status().Drain; got != node.DrainComplete {
		t.Errorf("got the drain state %v, want it complete", got)
	}
}

// lookAround starts at the overview, and finds the graphs, a key's holder, a schedule's runs and
// the reason why an instance is unhealthy.
func lookAround(b *browser, cl *cluster) {
	b.awaitText("all held")
	b.await("three graphs have a bar of full height",
		"[...document.querySelectorAll('#graphs .outer')].filter(r => r.getBoundingClientRect().height > 50).length >= 3")
	b.enter("#key", "export/2026-11")
	b.awaitText("held by app-1")
	check(cron.Trigger(b.t.Context(), cl.nodes[0], "nightly-billing"))
	b.open(cl.url + "/ui/cron")
	b.awaitText("1 completed")
	b.press("a[href^=schedule]")
	b.awaitText("attempt 2, triggered")
	b.open(cl.url + "/ui/services")
	b.awaitText("no cache")
}

// visitPages checks on a desktop and on a phone that hostile text stays text, that nothing comes
// from another origin, and that no page is wider than the screen.
func visitPages(b *browser, cl *cluster) {
	for _, width := range []int64{360, 1200} {
		run(b, chromedp.EmulateViewport(width, 700))
		for _, page := range []struct{ name, query, text string }{
			{"overview", "", "Shards by node"},
			{"locate", "?key=config/limits", "tenants"},
			{"schedule", "?name=nightly-billing", "<img src=x"},
			{"nodes", "", "zone-d"},
			{"shards", "", "(system)"},
			{"locks", "", "<img src=x"},
			{"jobs", "", "<img src=x"},
			{"cron", "", "nightly-billing"},
			{"services", "", "version=1.4.2"},
			{"pools", "", "32 partitions on 3 workers"},
			{"entities", "", "carts"},
			{"entity-keys", "?kind=carts", "Entities of carts"},
			{"tasks", "", "mailboxes"},
			{"task-set", "?set=mailboxes", "<img src=x"},
			{"keys", "", "<img src=x"},
			{"record", "?key=config/limits", "Revision"},
			{"timeline", "", "app-1 joined"},
		} {
			b.open(cl.url + "/ui/" + page.name + page.query)
			b.awaitText(page.text)
			for problem, expression := range map[string]string{
				"has injected markup":       "Boolean(window.injected || document.querySelector('main img'))",
				"loads from another origin": "performance.getEntriesByType('resource').some(r => !r.name.startsWith(location.origin))",
				"is wider than the screen":  "document.documentElement.scrollWidth > innerWidth",
			} {
				if run(b, chromedp.Evaluate[bool](expression)) {
					b.t.Errorf("at %d pixels, the page %s %s", width, page.name, problem)
				}
			}
			b.screenshot(fmt.Sprint(page.name, "-", width))
		}
	}
}

// populate gives every page something to show. The goroutines stop when the test ends.
func populate(t *testing.T, cl *cluster) {
	ctx := t.Context()
	go discovery.Register(ctx, cl.nodes[1], discovery.Service{Name: "search", Addr: "127.0.0.1:9200"}, &discovery.RegisterOptions{
		Check: func(context.Context) error { return errors.New("no cache: " + hostile) },
	})
	for i, name := range []string{"config/limits", "export/2026-11", hostile} {
		n := cl.nodes[i]
		must(n.Shard(name).Put(ctx, name, []byte("{\n  \"rate\": 100\n}\n"), nil))
		must(n.Shard(name).Lock(ctx, name, nil))
		must(n.Shard(name).RunOnce(ctx, name, nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil }))
		service := discovery.Service{Name: "invoices", Addr: fmt.Sprint("127.0.0.1:", 8080+i), Tags: map[string]string{"version": "1.4.2"}}
		go discovery.Register(ctx, n, service, nil)
		go cron.Run(ctx, n, "nightly-billing", cron.Daily(2, 30, time.UTC), nil, func(_ context.Context, j cron.Job) error {
			if j.Attempt == 1 {
				return errors.New("no database: " + hostile)
			}
			return nil
		})
		tenants := must(pool.Open(ctx, n, "tenants", 32))
		go tenants.Own(ctx, nil, func(context.Context, *pool.Partition) error { return nil })
		must(entity.Open[int](ctx, n, "carts", &entity.Options{Pool: tenants}))
		mailboxes := must(task.Open[int](ctx, n, "mailboxes", &task.Options{Pool: tenants}))
		check(mailboxes.Put(ctx, name, i))
		go mailboxes.Run(ctx, func(ctx context.Context, t *task.Task[int]) error {
			if t.Value != 1 {
				<-ctx.Done()
			}
			return errors.New("no mail server: " + hostile)
		})
	}
}
