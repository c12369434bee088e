package main

import (
	"os"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/oarlock"
	"github.com/oarlock/oarlock/bench/internal/overload"
)

func main() { os.Exit(harness.Main(program())) }

func program() harness.Program {
	return harness.Program{
		Systems:  []harness.System{oarlock.WithTLS(), oarlock.System(), etcd(), etcdWithTLS(), hashicorp(), dragonboat(), zookeeper(), redis()},
		Also:     footprint,
		Draw:     draw,
		Overload: overload.Program(oarlock.System(), etcd()),
	}
}
