package httpproxy

import (
	"encoding/base64"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// An origin header without a valid signature is refused. A signed one may hold any bytes without
// causing a panic.
func FuzzOriginHeader(f *testing.F) {
	r := httptest.NewRequest("GET", "https://example.test/", nil)
	seed, _ := describe(r, r).MarshalVT()
	f.Add(seed)
	f.Add([]byte(sign(random(32), requestLine{}, &wire.ForwardOrigin{})))
	f.Fuzz(func(t *testing.T, b []byte) {
		v := newVerifier(time.Minute)
		if _, err := v.verify(string(b), requestLine{}, 0); err == nil {
			t.Errorf("accepted the unsigned header %q", b)
		}
		signed := base64.RawURLEncoding.EncodeToString(append(mac(v.key, requestLine{}, b), b...))
		if o, err := v.verify(signed, requestLine{}, 0); err == nil {
			restore(httptest.NewRequest("GET", "/", nil), o)
		}
	})
}
