package httpproxy

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// unsigned is the originHeader for a node that is believed to run 0.1.0. A newer node rejects it,
// so a stale belief cannot make a handler take the forwarding node for the client. It also takes
// the place of an origin that is too large, beside a reference.
const unsigned = "none"

// Reasons why an originHeader is rejected.
var (
	errSignature = errors.New("the signature is wrong")
	errExpired   = errors.New("the signature has expired")
	errReplayed  = errors.New("the signature was used before")
)

// requestLine is the part of a request, other than its origin, that a signature covers.
type requestLine struct{ method, uri, shard string }

// sign returns the originHeader for a request.
func sign(key []byte, line requestLine, o *wire.ForwardOrigin) string {
	payload, _ := o.MarshalVT() // The generated encoder fails for no value.
	return base64.RawURLEncoding.EncodeToString(append(mac(key, line, payload), payload...))
}

func mac(key []byte, line requestLine, payload []byte) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = fmt.Fprintf(h, "%q %q %q ", line.method, line.uri, line.shard)
	_, _ = h.Write(payload)
	return h.Sum(nil)
}

// verifier accepts each originHeader that was signed for this process once. Times are ages of this
// process, so wall clocks do not matter.
type verifier struct {
	key []byte
	// tolerance is how far the time of signing may be from the time of the check.
	tolerance time.Duration

	mu sync.Mutex // guards the fields below
	// The accepted attempts. Each is kept for at least twice the tolerance, until it has expired.
	recent, older map[string]struct{}
	rotated       time.Duration
}

func newVerifier(tolerance time.Duration) *verifier {
	return &verifier{key: random(sha256.Size), tolerance: tolerance, recent: map[string]struct{}{}}
}

// verify returns the origin in an originHeader.
func (v *verifier) verify(header string, line requestLine, now time.Duration) (*wire.ForwardOrigin, error) {
	b, err := base64.RawURLEncoding.DecodeString(header)
	if err != nil || len(b) < sha256.Size || !hmac.Equal(b[:sha256.Size], mac(v.key, line, b[sha256.Size:])) {
		return nil, errSignature
	}
	o := &wire.ForwardOrigin{}
	if err := o.UnmarshalVT(b[sha256.Size:]); err != nil {
		return nil, fmt.Errorf("decode the origin: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	now = max(now, v.rotated) // The caller may have read the clock before the last rotation.
	if (now - time.Duration(o.GetAge())).Abs() >= v.tolerance {
		return nil, errExpired
	}
	if now-v.rotated >= 2*v.tolerance {
		v.older, v.recent, v.rotated = v.recent, map[string]struct{}{}, now
	}
	attempt := string(o.GetAttempt())
	_, recent := v.recent[attempt]
	if _, older := v.older[attempt]; recent || older {
		return nil, errReplayed
	}
	v.recent[attempt] = struct{}{}
	return o, nil
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // It never fails.
	return b
}
