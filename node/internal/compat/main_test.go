//go:build integration

package compat_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/testenv"
)

func TestMain(m *testing.M) { testenv.Isolated{M: m}.Run() }
