package main

import (
	"fmt"
	"go/version"
	"maps"
	"slices"
	"strings"
)

// A hook puts a statement at the start of a function of the standard library. The statement stays on
// the line of the opening brace, so stack traces keep their line numbers. The files in the directory
// overlay define the functions that the statements call.
//
// A statement of the form "name := ..." hides a global. If a new release of Go no longer uses that
// name in the function, the compiler rejects the unused variable.
type hook struct{ file, function, statement string }

var commonHooks = []hook{
	// The order of goroutines. iter.Pull switches goroutines without the scheduler, but changes their status.
	{"runtime/proc.go", "runqput", "if simHold(gp) { return }"},
	{"runtime/proc.go", "schedule", "simSchedule()"},
	{"runtime/proc.go", "Gosched", "if simGosched(sys.GetCallerPC()) { return }"},
	{"runtime/synctest.go", "synctestBubble.changegstatus", "if oldval == _Grunnable { sim.turn.set(gp) }"},
	{"sync/mutex.go", "Mutex.Lock", "simLock()"},
	{"sync/rwmutex.go", "RWMutex.Lock", "simLock()"},
	{"sync/rwmutex.go", "RWMutex.RLock", "simLock()"},
	{"testing/synctest/synctest.go", "Test", "defer simulate(t, &f)()"},

	// The runtime's other choices: select, simultaneous timers, starving mutexes and sync.Pool.
	{"runtime/select.go", "selectgo", "cheaprandn := simSelect"},
	{"runtime/time.go", "timer.maybeAdd", "cheaprand := simChoice"},
	{"runtime/sema.go", "internal_sync_nanotime", "if SimOn() { return getg().bubble.now }"},
	{"runtime/mgc.go", "clearpools", "poolcleanup := simPoolCleanup()"},

	// Maps. If every probe starts at the first group, the layout of a table does not depend on hashes, and
	// so not on the addresses in its keys. Only maps of more than 896 entries have several tables.
	{"internal/runtime/maps/map.go", "h1", "return 0"},
	{"runtime/rand.go", "rand", "if getg().bubble != nil { return sim.stepKey }"},
	// A sync.Map draws its seed after it has chosen its hash function, and before its first use.
	{"internal/sync/hashtriemap.go", "HashTrieMap.initSlow", "runtime_rand := func() uint64 { ht.keyHash = simKeyHash[K](ht.keyHash); return simMapSeed() }"},

	// Random numbers, and what libraries seed their own generators with. No real process has such a large ID.
	{"math/rand/rand.go", "runtimeSource.Int63", "runtime_rand := simRand"},
	{"math/rand/rand.go", "runtimeSource.Uint64", "runtime_rand := simRand"},
	{"math/rand/v2/rand.go", "runtimeSource.Uint64", "runtime_rand := simRand"},
	{"crypto/internal/sysrand/rand.go", "Read", "if simOn() { for i := range b { b[i] = byte(simRand()) }; return }"},
	{"os/tempfile.go", "nextRandom", "runtime_rand := simRealRand"},
	{"os/exec.go", "Getpid", "if simOn() { return 1<<30 + int(simSeed()>>40) }"},
	{"os/sys.go", "Hostname", `if simOn() { return "replay", nil }`},
}

// releaseHooks has the hooks that differ between the supported releases of Go. Add a release only when
// this command's tests pass with it.
var releaseHooks = map[string][]hook{
	"go1.26": {
		{"runtime/alg.go", "alginit", fixedHash},
		{"hash/maphash/maphash_runtime.go", "randUint64", "runtime_rand := simHashSeed"},
	},
	"go1.27": {
		{"internal/runtime/maps/runtime_alg.go", "AlgInit", fixedHash},
		{"hash/maphash/maphash.go", "randUint64", "runtime_rand := simHashSeed"},
	},
}

// fixedHash selects the portable hash function, with the same key in every process.
const fixedHash = "for i := range hashkey { hashkey[i] = ^uintptr(0) / uintptr(23+6*i) | 1 }; return"

// hooksFor returns the hooks for the value of GOVERSION. It refuses an unknown release, whose runtime
// may make choices that no hook controls.
func hooksFor(goVersion string) ([]hook, error) {
	release, _, _ := strings.Cut(goVersion, " ") // Experiments or a vendor's name may follow.
	if special, known := releaseHooks[version.Lang(release)]; known {
		return slices.Concat(commonHooks, special), nil
	}
	known := slices.SortedFunc(maps.Keys(releaseHooks), version.Compare)
	return nil, fmt.Errorf("%s is not supported, only %s: set GOTOOLCHAIN=%s.0, or upgrade oarlock",
		goVersion, strings.Join(known, " and "), known[len(known)-1])
}
