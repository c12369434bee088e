package harness

import (
	"context"
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// Main is the TestMain of every package that uses the harness.
func Main(m *testing.M) {
	tune()
	os.Exit(m.Run())
}

// cores limits the running bubbles to one per core. More tests than that run in parallel, because
// some wait for processes. A bubble never waits, and two that share a core are slower than two in
// sequence.
var cores = make(chan struct{}, runtime.GOMAXPROCS(0))

// InBubble runs f in virtual time, in parallel with other tests.
func InBubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	cores <- struct{}{}
	defer func() { <-cores }()
	synctest.Test(t, f)
}

// Run runs f in virtual time with a cluster of n nodes. The cluster is ready, and its shards have
// moved to their preferred owners.
func Run(t *testing.T, n int, o *nodetest.Options, f func(t *testing.T, c *nodetest.Cluster)) {
	t.Helper()
	InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, n, o)
		began := time.Now()
		c.AwaitSettled()
		if took := time.Since(began); took > 2*time.Minute {
			t.Errorf("the shards of a new cluster stayed after %v: its balancer does not come to rest", took)
		}
		f(t, c)
	})
}

// tune halves the run time of the tests, unless the caller chose other settings. It collects
// garbage less often, because a cluster allocates much and retains little. It also runs more tests
// in parallel, because some only wait for processes.
func tune() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
		debug.SetMemoryLimit(3 << 30) // a closed node takes several collections to be freed
	}
	flag.Parse()
	set := false
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == "test.parallel" })
	if !set {
		_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))) // a number is always valid
	}
}

// Seeds returns Scale(n, many) consecutive seeds. They begin at OARLOCK_SEED, or else at zero.
func Seeds(n, many int) (seeds []uint64) {
	first, _ := strconv.ParseUint(os.Getenv("OARLOCK_SEED"), 10, 64)
	for i := range uint64(Scale(n, many)) {
		seeds = append(seeds, first+i)
	}
	return seeds
}

// Scale returns n, a quarter of n under the race detector, or many in the nightly run.
func Scale(n, many int) int {
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		return many
	}
	return UnderRace(n, (n+3)/4)
}

// Throttle wraps an expensive condition for Await so that it is evaluated at most every 50 ms.
func Throttle(ok func() bool) func() bool {
	var asked time.Time
	return func() bool {
		if time.Since(asked) < 50*time.Millisecond {
			return false
		}
		asked = time.Now()
		return ok()
	}
}

// Within returns a context that ends after d, or with the test.
func Within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Concurrently calls f(0) to f(n-1) in parallel and waits for all calls.
func Concurrently(n int, f func(k int)) {
	var wg sync.WaitGroup
	for k := range n {
		wg.Go(func() { f(k) }) // stops when f returns
	}
	wg.Wait()
}
