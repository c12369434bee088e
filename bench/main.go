package main

import (
	"os"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/oarlock"
	"github.com/oarlock/oarlock/bench/internal/overload"
	"github.com/oarlock/oarlock/bench/internal/stress"
)

func main() {
	systems := []harness.System{oarlock.WithTLS(), oarlock.System()}
	os.Exit(harness.Main(harness.Program{Systems: systems, Overview: true, Stress: stress.Program(), Overload: overload.Program(oarlock.System())}))
}
