package service

import (
	"errors"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

func TestIsPermanent(t *testing.T) {
	for err, want := range map[error]bool{
		node.ErrInvalid:    true,
		base.ErrInvalidDir: true,
		errors.Join(base.ErrInvalidDir, base.ErrMayRebuild): false,
		node.ErrRemoved:   true,
		node.ErrDirLocked: false,
		errors.Join(node.ErrDirLocked, node.ErrDirUnusable): true,
		errors.Join(node.ErrInvalid, node.ErrNoAddress):     false,
	} {
		if got := isPermanent(err); got != want {
			t.Errorf("%q: got %v, want %v", err, got, want)
		}
	}
}

// A restart may help if Open asks for an address, which it does unless the machine has exactly one.
func TestIsPermanent_NoAddress(t *testing.T) {
	_, err := node.Open(t.Context(), node.Config{Bind: ":0"}) // Without a secret, Open fails before it listens.
	if !errors.Is(err, node.ErrInvalid) {
		t.Fatalf("got %v, want ErrInvalid", err)
	}
	want := !strings.Contains(err.Error(), "Config.Advertise")
	if got := isPermanent(err); got != want {
		t.Errorf("%q: got %v, want %v", err, got, want)
	}
}
