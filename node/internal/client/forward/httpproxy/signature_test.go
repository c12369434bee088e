package httpproxy

import (
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// A header is never accepted twice, however its life overlaps with the rotation of the accepted
// attempts, and those attempts do not pile up.
func TestVerifier_AcceptsOnce(t *testing.T) {
	const tolerance = 10 * time.Second
	v := newVerifier(tolerance)
	var used []string
	for now := time.Duration(0); now < 10*tolerance; now += time.Second {
		// The sender's clock is ahead, which gives a header the longest life.
		o := &wire.ForwardOrigin{Attempt: random(attemptIDSize), Age: int64(now + tolerance - 1)}
		if _, err := v.verify(sign(random(len(v.key)), requestLine{}, o), requestLine{}, now); !errors.Is(err, errSignature) {
			t.Fatalf("at %v, another key: got %v, want %v", now, err, errSignature)
		}
		used = append(used, sign(v.key, requestLine{}, o))
		if _, err := v.verify(used[len(used)-1], requestLine{}, now); err != nil {
			t.Fatalf("at %v: %v", now, err)
		}
		for k, header := range used {
			if _, err := v.verify(header, requestLine{}, now); err == nil {
				t.Fatalf("at %v: header %d was accepted again", now, k)
			}
		}
	}
	if kept := len(v.recent) + len(v.older); kept > 40 {
		t.Errorf("%d attempts are kept, want those of the last 40 s", kept)
	}
}
