// Replay runs the tests of a package so that a seed decides everything inside testing/synctest: the order
// of goroutines, select, the order of maps, and random numbers. A failure then repeats with its seed.
// The command is experimental.
//
//	go run github.com/oarlock/oarlock/node/nodetest/replay -seed 1-300 -run TestX ./pkg   # search
//	go run github.com/oarlock/oarlock/node/nodetest/replay -seed 118 -run TestX -v ./pkg  # replay
//
// A vendored module must name the command in a tool line of its go.mod.
//
// Each seed runs in a new process, which finds the seed in the environment variable OARLOCK_SEED. A
// seed that fails, or that is the only one, runs twice to check that its schedule repeats. The exit
// status is 1 if a seed failed, and 2 if the tests could not be run.
//
// # Limits
//
//   - The seed does not control code outside synctest.Test, files, real sockets, real time, finalizers, weak
//     pointers, or the order of a built-in map with more than 896 pointers as keys.
//   - Goroutines switch only when they block, yield, or lock a mutex in your module or in oarlock, and never
//     between atomic operations.
//   - A sync.Map keeps keys with pointers in one list. Their order is the same for every seed, and many such keys
//     are slow.
//   - Flags of the test binary in GOFLAGS, such as -short, have no effect.
//   - A goroutine that computes for over ten seconds without blocking fails the test.
//
// # How it works
//
// The command reads the installed standard library, adds one statement to each function in hooks.go,
// and passes the result to the go command as an overlay. It changes no file of Go or of the module. The
// statements call the scheduler in overlay/runtime.go.txt, which lets one goroutine of a bubble run at a time.
package main
