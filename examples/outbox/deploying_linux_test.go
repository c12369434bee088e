//go:build integration

package main

import (
	"maps"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A service goes through the days that docs/deploying.md describes, in each placement of its tasks.
func TestDeploying(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("set OARLOCK_NIGHTLY=1 to run releases of real processes for five minutes")
	}
	var running sync.WaitGroup // The subtests mostly wait, so the number of cores should not limit them.
	for _, placement := range []string{"Shards", "Pool", "PerKey"} {
		running.Go(func() { // Stops with the subtest.
			t.Run(placement, func(t *testing.T) {
				f := newFleet(t, placement)
				f.awaitTasksOn(f.instances...)
				f.wantReadyFor(12 * time.Second) // Until some runs have lasted, a restart passes like a cold start.
				f.underLoad("a good release", 0, f.releaseGood)
				f.underLoad("a broken release", 3, f.releaseBroken)
				f.underLoad("the rollback", 0, f.rollBack)
				f.underLoad("an outage of the database", 100, f.loseDatabase)
				f.underLoad("after the outage", 0, func() { f.wantReadyFor(3 * time.Second) })
			})
		})
	}
	running.Wait()
}

func (f *fleet) releaseGood() {
	for _, in := range f.instances {
		f.deploy(in)
	}
	f.awaitTasksOn(f.instances...)
}

// deploy takes one step of a rollout that follows /readyz.
func (f *fleet) deploy(in *instance) {
	const limit = 20 * time.Second // 15 s for the first runs, and the rest to catch up
	f.restart(in, rightPassword)
	began := time.Now()
	await(f.t, "the readiness of "+in.name, in.ready.Load, in.process)
	took := time.Since(began).Round(100 * time.Millisecond)
	f.t.Logf("%s was ready after %v", in.name, took)
	if took > limit {
		f.t.Errorf("want %s to be ready within %v", in.name, limit)
	}
}

// releaseBroken starts one process with a wrong password. That process must never become ready, and
// its keys must run on the other processes.
func (f *fleet) releaseBroken() {
	t, old, broken := f.t, f.instances[:2], f.instances[2]
	f.restart(broken, wrongPassword)
	repeatFor(65*time.Second, func() { // A third stop within a minute of the start would count as a restart loop.
		f.wantReady(old...)
		must(t, broken.probe("/livez"))
		if broken.probe("/readyz") == nil || broken.passed.Load() {
			t.Fatal("the broken release is ready")
		}
	})
	for _, path := range []string{"/readyz", "/startupz"} {
		err := broken.probe(path)
		t.Log(err)
		if err == nil || !strings.Contains(err.Error(), "tenants") || strings.Contains(err.Error(), "password") {
			t.Errorf("%s: got %v, want a failure that names the set but not the error", path, err)
		}
	}
	if out, err := f.oarlock(broken, "wait", "--timeout=3s"); err == nil {
		t.Errorf("oarlock wait lets the rollout pass the broken process: %s", out)
	}
	f.awaitTasksOn(old...)
	f.awaitStatus("degraded", broken.name, "unfit")
}

func (f *fleet) rollBack() {
	repaired := f.instances[2]
	f.deploy(repaired)
	_, err := f.oarlock(repaired, "wait", "--timeout=1m")
	must(f.t, err)
	f.awaitTasksOn(f.instances...)
	f.awaitStatus("healthy")
	f.wantExplanation()
}

// wantExplanation checks that "oarlock why" still knows a key that has left the broken process, and its error.
func (f *fleet) wantExplanation() {
	for tenant := range meterTenants {
		out, err := f.oarlock(f.instances[0], "why", strconv.Itoa(tenant), "--set", "tenants")
		must(f.t, err)
		if strings.Contains(out, "unfit") && strings.Contains(out, "password authentication failed") {
			f.t.Log(out)
			return
		}
	}
	f.t.Error("no key's history has both the unfit node and the error")
}

// loseDatabase stops the database for a while. No key may move, and all processes must stay ready.
func (f *fleet) loseDatabase() {
	before := f.awaitStableHolders()
	unchanged := func() {
		f.wantReady(f.instances...)
		if now, _ := f.tasks(); !maps.Equal(now, before) {
			f.t.Fatalf("keys have moved: got the holders %v, want %v", now, before)
		}
	}
	must(f.t, f.db.server.stop(syscall.SIGINT))
	repeatFor(40*time.Second, unchanged)
	f.awaitStatus("degraded", "tenants")
	_, err := f.oarlock(f.instances[0], "wait", "--timeout=30s") // A fix could roll out now.
	must(f.t, err)
	f.db.start()
	repeatFor(25*time.Second, unchanged) // The tasks return one by one, each after its backoff.
	f.awaitTasksOn(f.instances...)
	f.awaitStatus("healthy")
}

// awaitStableHolders returns the holders once no key has moved for 10 s.
func (f *fleet) awaitStableHolders() (holders map[string]string) {
	await(f.t, "the end of the moves", func() bool {
		before, _ := f.tasks()
		f.wantReadyFor(10 * time.Second)
		holders, _ = f.tasks()
		return maps.Equal(before, holders)
	})
	return holders
}

// awaitTasksOn waits until these instances run all tasks, and each has at least half of its share.
func (f *fleet) awaitTasksOn(instances ...*instance) {
	tick := time.Tick(time.Second)
	await(f.t, "all tasks to run", func() bool {
		<-tick
		_, running := f.tasks()
		sum, least := 0, meterTenants
		for _, in := range instances {
			sum += running[in.name]
			least = min(least, running[in.name])
		}
		return sum == meterTenants && least >= meterTenants/len(instances)/2
	})
}

// awaitStatus waits until "oarlock status" prints all the words, and logs that output.
func (f *fleet) awaitStatus(words ...string) {
	var out string
	defer func() { f.t.Log(out) }()
	tick := time.Tick(time.Second)
	await(f.t, "a status with "+strings.Join(words, ", "), func() bool {
		<-tick
		out, _ = f.oarlock(f.instances[0], "status") // The exit code only repeats the verdict.
		for _, word := range words {
			if !strings.Contains(strings.ToLower(out), word) {
				return false
			}
		}
		return true
	})
}

func (f *fleet) wantReadyFor(d time.Duration) {
	repeatFor(d, func() { f.wantReady(f.instances...) })
}

func (f *fleet) wantReady(instances ...*instance) {
	for _, in := range instances {
		must(f.t, in.probe("/readyz"))
	}
}

func (in *instance) probe(path string) error {
	_, err := send(http.MethodGet, in.admin+path, "")
	return err
}

func repeatFor(d time.Duration, check func()) {
	for tick, end := time.Tick(time.Second), time.Now().Add(d); time.Now().Before(end); <-tick {
		check()
	}
}
