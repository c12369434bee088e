package main

import (
	"os"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/oarlock"
	"github.com/oarlock/oarlock/bench/internal/stress"
)

func main() {
	os.Exit(harness.Main(harness.Program{Systems: []harness.System{oarlock.WithTLS(), oarlock.System()}, Stress: stress.Program()}))
}
