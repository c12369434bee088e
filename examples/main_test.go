//go:build unix

// All example scenarios are tested in this one package, because they mostly wait and "go test" runs
// only as many packages in parallel as there are cores.
package examples

import (
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

func TestMain(m *testing.M) { procstest.Main(m) }
