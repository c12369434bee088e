//go:build integration

package damage_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
