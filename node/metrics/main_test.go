package metrics

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
