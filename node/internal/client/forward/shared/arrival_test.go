package shared

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Any first message gives an error, or a request that a handler can use.
func FuzzDecodeRequest(f *testing.F) {
	r := httptest.NewRequest(http.MethodGet, "https://example.test/", nil)
	for method, uri := range map[string]string{"GET": "/a?b", "CONNECT": "host:443", "OPTIONS": "*", "PUT": "%"} {
		f.Add(encode(&wire.ForwardRequest{Method: []byte(method), Uri: []byte(uri), Origin: hop.Describe(r, http.Header{"A": {"b"}})}))
	}
	f.Fuzz(func(t *testing.T, meta []byte) {
		var head wire.ForwardRequest
		if head.UnmarshalVT(meta) != nil {
			return
		}
		if r, err := decodeRequest(t.Context(), &head); err == nil && (r.URL == nil || r.Header == nil) {
			t.Errorf("got the incomplete request %+v", r)
		}
	})
}
