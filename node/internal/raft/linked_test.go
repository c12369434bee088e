package raft

import (
	"strings"
	"testing"
)

func TestCheckBuild(t *testing.T) {
	if err := CheckBuild(); err != nil {
		t.Error(err)
	}
	if err := checkLinked(map[string]uint64{"found": 1, "renamed": 0}); err == nil || !strings.Contains(err.Error(), "lacks renamed:") {
		t.Errorf("got %v, want an error that names the missing setting", err)
	}
}
