//go:build integration

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const tenantCount = 4

// Under load and through each kind of fault, every message is delivered once and in order.
func TestFaults(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.start(d.pods[0])
	for tenant := range tenantCount {
		must(t, d.post(d.pods[0], tenant)) // There is no quorum yet.
	}
	d.start(d.pods[1])
	d.start(d.pods[2])
	d.awaitReady()
	d.checkWakeUps()
	stopLoad := d.load()
	d.awaitDeliveries("the start")
	d.pods[0].awaitAnswer(t, d.pods[0].http+"/ops/metrics", "\noarlock_")
	d.checkRequestTraces()

	victim := d.holder()
	victim.stop(syscall.SIGKILL)
	d.awaitDeliveries("kill -9")
	d.start(victim)
	d.awaitReady()

	d.freezeInTransaction()
	d.awaitReady()
	d.rollOut()

	d.db.server.stop(syscall.SIGQUIT) // The server must recover as after a crash.
	d.db.start()
	d.awaitDeliveries("the restart of the database")

	stopLoad()
	d.awaitEmptyOutbox()
	d.checkDeliveries()
	d.checkRootSpans()
}

type deployment struct {
	t     *testing.T
	db    *database
	pods  []*pod
	seeds []string

	mu       sync.Mutex // guards the fields below
	accepted [][]byte   // the bodies of the acknowledged messages
	spans    []span
}

type pod struct {
	*process
	name, dir, http, bind string
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{t: t, db: newDatabase(t)}
	for i := range 3 {
		p := &pod{name: fmt.Sprint("pod-", i), dir: t.TempDir(), http: freeAddress(t), bind: freeAddress(t)}
		d.pods = append(d.pods, p)
		d.seeds = append(d.seeds, p.bind)
	}
	return d
}

func (d *deployment) start(p *pod) {
	p.process = startProcess(d.t, p.name, d.addSpan, os.Args[0],
		"-http", p.http, "-database", d.db.dsn+" application_name="+p.name,
		"-oarlock-name", p.name, "-oarlock-dir", p.dir, "-oarlock-bind", p.bind, "-oarlock-join", strings.Join(d.seeds, ","),
		"-oarlock-bootstrap=3", "-oarlock-shards=3", "-oarlock-shutdown-delay=0s")
	p.awaitAnswer(d.t, p.http+"/ops/livez", "ok")
}

func (d *deployment) awaitReady() {
	for _, p := range d.pods {
		p.awaitAnswer(d.t, p.http+"/ops/readyz", "ok")
		p.awaitAnswer(d.t, p.http+"/ops/startupz", "ok")
	}
}

func (d *deployment) post(p *pod, tenant int) error {
	body := rand.Text()
	if _, err := send(http.MethodPost, fmt.Sprint(p.http, "/tenants/", tenant, "/messages"), body); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.accepted = append(d.accepted, []byte(body))
	return nil
}

// repeat calls each function for one tenant after another, until stop is called.
func (d *deployment) repeat(fns ...func(tenant int)) (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var clients sync.WaitGroup
	for _, fn := range fns {
		clients.Go(func() { // Stops with ctx.
			tick := time.Tick(30 * time.Millisecond)
			for i := 0; ctx.Err() == nil; i++ {
				fn(i % tenantCount)
				<-tick
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// load posts messages to all processes. The faults make some of these requests fail.
func (d *deployment) load() (stop func()) {
	var clients []func(int)
	for _, p := range d.pods {
		clients = append(clients, func(tenant int) { d.post(p, tenant) })
	}
	return d.repeat(clients...)
}

func (d *deployment) awaitEmptyOutbox() {
	await(d.t, "an empty outbox", func() bool { return d.db.number("SELECT count(*) FROM outbox") == 0 })
}

// checkWakeUps requires that a message wakes its relay, and that the loop finds a message without a wake-up.
func (d *deployment) checkWakeUps() {
	const messages = 10
	d.awaitEmptyOutbox()
	began := time.Now()
	for i := range messages {
		must(d.t, d.post(d.pods[i%len(d.pods)], i%tenantCount))
		d.awaitEmptyOutbox()
	}
	if took := time.Since(began); took > messages*missedInterval/2 {
		d.t.Errorf("%d successive messages took %v, as if they had waited for the loop", messages, took)
	}
	_, err := d.db.pool.Exec(d.t.Context(), `WITH tenant AS (UPDATE tenants SET last_number = last_number + 1 RETURNING name, last_number)
		INSERT INTO outbox SELECT name, last_number, '' FROM tenant`)
	must(d.t, err)
	d.awaitEmptyOutbox()
}

// holder returns the process that runs the relay of the first tenant.
func (d *deployment) holder() *pod {
	answer, err := send(http.MethodGet, d.pods[0].http+"/tenants/0/relay", "")
	must(d.t, err)
	return d.pods[slices.IndexFunc(d.pods, func(p *pod) bool { return strings.HasPrefix(answer, fmt.Sprint("process ", p.Pid(), " ")) })]
}

// awaitDeliveries waits until each tenant has another delivery. No statement may wait for a lock for
// more than 5 s meanwhile.
func (d *deployment) awaitDeliveries(after string) {
	const blocked = `SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND now() - query_start > '5 s'`
	began := time.Now()
	last := d.db.number("SELECT coalesce(max(position), 0) FROM delivered")
	await(d.t, "deliveries after "+after, func() bool {
		if d.db.number(blocked) > 0 {
			d.t.Fatalf("after %s, a statement has waited for a lock for more than 5 s", after)
		}
		return d.db.number("SELECT count(DISTINCT tenant) FROM delivered WHERE position > $1", last) == tenantCount
	})
	d.t.Logf("all tenants had deliveries %v after %s", time.Since(began).Round(time.Millisecond), after)
}

// freezeInTransaction stops a process that has checked its token and read a batch. A lock on the
// destination keeps the relay at that point until the process is frozen.
func (d *deployment) freezeInTransaction() {
	t, ctx := d.t, d.t.Context()
	tx, err := d.db.pool.Begin(ctx)
	must(t, err)
	defer tx.Rollback(ctx)
	_, err = tx.Exec(ctx, "LOCK delivered IN SHARE MODE")
	must(t, err)
	const sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = $1 AND query LIKE 'INSERT INTO delivered%' AND "
	var victim *pod
	await(t, "a relay in its transaction", func() bool {
		victim = d.holder()
		return d.db.number(sessions+"wait_event = 'relation'", victim.name) > 0
	})
	must(t, victim.Pause())
	must(t, tx.Rollback(ctx))
	await(t, "the frozen transaction", func() bool { return d.db.number(sessions+"state = 'idle in transaction'", victim.name) > 0 })
	d.awaitDeliveries("the freeze")
	must(t, victim.Signal(syscall.SIGCONT))
}

// rollOut restarts each process. No request for a relay may fail at a process that stays.
func (d *deployment) rollOut() {
	for i, p := range d.pods {
		d.restart(p, d.pods[(i+1)%len(d.pods)])
	}
	d.awaitDeliveries("the rollout")
}

func (d *deployment) restart(p, staying *pod) {
	stopRequests := d.repeat(func(tenant int) {
		if _, err := send(http.MethodGet, fmt.Sprint(staying.http, "/tenants/", tenant, "/relay"), ""); err != nil {
			d.t.Errorf("during the restart of %s: %v", p.name, err)
		}
	})
	defer stopRequests()
	must(d.t, p.stop(syscall.SIGTERM))
	d.start(p)
	d.awaitReady()
}

func (d *deployment) checkDeliveries() {
	const misplaced = `SELECT count(*) FROM (
		SELECT number, row_number() OVER (PARTITION BY tenant ORDER BY position) AS place FROM delivered
	) AS d WHERE number <> place`
	if got := d.db.number(misplaced); got != 0 {
		d.t.Errorf("got %d deliveries that are repeated or out of order, want none", got)
	}
	stored := d.db.number("SELECT sum(last_number)::bigint FROM tenants")
	if got := d.db.number("SELECT count(*) FROM delivered"); got != stored {
		d.t.Errorf("got %d deliveries, want the %d stored messages", got, stored)
	}
	if got := d.db.number("SELECT count(*) FROM delivered WHERE body = ANY ($1)", d.accepted); got != len(d.accepted) {
		d.t.Errorf("got %d deliveries of the %d acknowledged messages", got, len(d.accepted))
	}
	d.t.Logf("%d messages were stored", stored)
}
