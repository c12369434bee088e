package call

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/call"
)

// An observer that does not trace, such as that of the metrics, makes no call prepare a header.
func TestTrace_NoAllocations(t *testing.T) {
	target := call.NewService(&base.Runtime{}, nil, nil).Shards
	target.Observers().Add(&base.Observer{Call: func(context.Context, base.Call) func(error) { return nil }})
	got := testing.AllocsPerRun(1000, func() {
		var q call.Request
		var err error
		traceCall(t.Context(), target, &q).End(&err)
		_, span := traceHandler(t.Context(), target, q)
		span.End(&err)
	})
	if got != 0 {
		t.Errorf("got %g allocations, want 0", got)
	}
}

// A header that is too large is dropped, and the propagator's values stay.
func TestTrace_HeaderLimit(t *testing.T) {
	for size, want := range map[int]int{100: 4, call.MaxMetadata: 2} {
		got := appendHeader([][]byte{[]byte("name"), []byte("value")}, http.Header{"Baggage": {strings.Repeat("x", size)}})
		if len(got) != want {
			t.Errorf("a header of %d bytes: got %d names and values, want %d", size, len(got), want)
		}
	}
}
