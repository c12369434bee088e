//go:build unix

// The examples' stories are tested here, all in one package: they mostly wait, and "go test" runs no more packages at a time than there are cores.
package examples

import (
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

func TestMain(m *testing.M) { procstest.Main(m) }
