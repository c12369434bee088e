//go:build integration

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

const rightPassword, wrongPassword = "right", "wrong"

// A fleet is three processes of the meter, with their database, a load balancer and clients.
type fleet struct {
	t         *testing.T
	db        *database
	placement string
	env       []string
	instances []*instance
	totals    [meterTenants]int // the last acknowledged total of each tenant
}

// An instance keeps its addresses and its directory through restarts.
type instance struct {
	pod
	admin  string
	ready  atomic.Bool // as the load balancer last saw it
	passed atomic.Bool // whether the load balancer has ever seen the current process ready
}

func newFleet(t *testing.T, placement string) *fleet {
	f := &fleet{t: t, db: newDatabase(t), placement: placement}
	f.env = []string{childVariable + "=" + meterChild, "OARLOCK_TOKEN=" + string(node.GenerateSecret())}
	const access = "local all meter password\nlocal all postgres trust\n"
	must(t, os.WriteFile(filepath.Join(f.db.dir, "data", "pg_hba.conf"), []byte(access), 0o600))
	_, err := f.db.pool.Exec(t.Context(), schema+`
		CREATE TABLE usage (tenant text PRIMARY KEY, total integer);
		CREATE USER meter PASSWORD '`+rightPassword+`';
		GRANT ALL ON usage, oarlock_fence TO meter;
		SELECT pg_reload_conf()`)
	must(t, err)
	for i := range 3 {
		p := pod{name: fmt.Sprint("app-", i), dir: t.TempDir(), http: freeAddress(t), bind: freeAddress(t)}
		f.instances = append(f.instances, &instance{pod: p, admin: freeAddress(t)})
	}
	var probes sync.WaitGroup
	t.Cleanup(probes.Wait)
	for _, in := range f.instances {
		f.start(in, rightPassword)
		probes.Go(func() { // Stops with the test.
			for tick := time.Tick(200 * time.Millisecond); t.Context().Err() == nil; <-tick {
				_, err := send(http.MethodGet, in.http+"/readyz", "")
				in.ready.Store(err == nil)
				in.passed.CompareAndSwap(false, err == nil)
			}
		})
	}
	for _, in := range f.instances {
		await(t, "the cold start of "+in.name, in.ready.Load, in.process)
	}
	return f
}

func (f *fleet) start(in *instance, password string) {
	args := append([]string{"-i"}, f.env...) // The user's own OARLOCK variables must not apply.
	args = append(args, os.Args[0], "--database", f.db.dsn+" user=meter pool_max_conns=4 password="+password,
		"--placement", f.placement, "--name", in.name, "--dir", in.dir, "--bind", in.bind, "--http", in.http, "--listen", in.admin,
		"--bootstrap=3", "--shards=12", "--shutdown-delay=2s")
	for _, peer := range f.instances {
		args = append(args, "--join", peer.bind)
	}
	in.process = startProcess(f.t, in.name, func(span) {}, "env", args...)
	in.awaitAnswer(f.t, in.admin+"/livez", "ok")
}

func (f *fleet) restart(in *instance, password string) {
	must(f.t, in.stop(syscall.SIGTERM))
	in.passed.Store(false)
	f.start(in, password)
}

// oarlock runs a command against an instance.
func (f *fleet) oarlock(in *instance, args ...string) (string, error) {
	cmd := exec.Command(os.Args[0], append([]string{"oarlock", "--url", "http://" + in.admin}, args...)...)
	cmd.Env = f.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("oarlock %q: %w: %s", args, err, out)
	}
	return string(out), err
}

// tasks returns the holder of each key, and the number of running tasks on each holder.
func (f *fleet) tasks() (holders map[string]string, running map[string]int) {
	out, err := f.oarlock(f.instances[0], "tasks", "list", "tenants", "--json")
	must(f.t, err)
	var tasks []admin.Task
	must(f.t, json.Unmarshal([]byte(out), &tasks))
	holders, running = map[string]string{}, map[string]int{}
	for _, task := range tasks {
		holders[string(task.Key)] = task.Holder
		if task.State == "running" {
			running[task.Holder]++
		}
	}
	return holders, running
}

// underLoad runs a step while each tenant has a client that never retries. The test fails if more
// than the allowed percentage of the requests fails.
func (f *fleet) underLoad(name string, allowedPercent int64, step func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	var sent, failed atomic.Int64
	for tenant := range meterTenants {
		clients.Go(func() { // Stops with ctx.
			for tick := time.Tick(2*time.Second + rand.N(time.Second)); ctx.Err() == nil; <-tick {
				sent.Add(1)
				if err := f.count(tenant); err != nil && failed.Add(1) == 1 {
					f.t.Logf("%s: the first failure, at %s: %v", name, time.Now().Format(time.TimeOnly), err)
				}
			}
		})
	}
	step()
	cancel()
	clients.Wait()
	f.t.Logf("%s: %d of %d requests failed", name, failed.Load(), sent.Load())
	if 100*failed.Load() > allowedPercent*sent.Load() {
		f.t.Errorf("%s: want at most %d%% of the requests to fail", name, allowedPercent)
	}
}

// count sends a request to a ready instance. The test fails if an acknowledged write was lost.
func (f *fleet) count(tenant int) error {
	ready := slices.DeleteFunc(slices.Clone(f.instances), func(in *instance) bool { return !in.ready.Load() })
	if len(ready) == 0 {
		return fmt.Errorf("tenant %d: no instance is ready", tenant)
	}
	answer, err := send(http.MethodPost, fmt.Sprint(ready[rand.N(len(ready))].http, "/tenants/", tenant), "")
	if err != nil {
		return err
	}
	total, err := strconv.Atoi(answer)
	if err != nil || total <= f.totals[tenant] {
		f.t.Errorf("tenant %d: got the total %q after %d", tenant, answer, f.totals[tenant])
	}
	f.totals[tenant] = total
	return nil
}
