package router

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Releases are retried often during a long outage, to arrive before their session ends, unless
// there are very many.
func TestRouter_MaxBackoff_Releases(t *testing.T) {
	r := &Router{}
	unlock := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Op{Op: &fsmpb.Op{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{}}}}}
	r.releasing.Store(3)
	if d := r.maxBackoff(unlock, time.Hour); d > 2*base.MaxPause {
		t.Errorf("pause of one of 3: %v", d)
	}
	r.releasing.Store(10000)
	if d := r.maxBackoff(unlock, time.Hour); d < 20*base.MaxPause {
		t.Errorf("pause of one of 10000: %v", d)
	}
}
