package call_test

import (
	"context"
	"testing"

	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/pool"
)

// BenchmarkLocal measures a call of 100 bytes on the key's owner, and the codec's share of it.
func BenchmarkLocal(b *testing.B) {
	n, stop := openNode(b.Context())
	defer stop()
	p, err := pool.Open(b.Context(), n, "p", 1)
	if err != nil {
		b.Fatal(err)
	}
	echo, body := call.Method[[]byte, []byte]{Name: "echo", Codec: call.Bytes}, make([]byte, 100)
	for name, target := range map[string]call.Target{"shards": n, "pool": p} {
		if _, err := echo.Handle(target, func(_ context.Context, _ string, q []byte) ([]byte, error) { return q, nil }); err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			once := func() {
				if _, err := echo.Call(b.Context(), target, "acme", body); err != nil {
					b.Fatal(err)
				}
			}
			for once(); b.Loop(); { // The first call waits for the hold.
				once()
			}
		})
	}
	b.Run("codec", func(b *testing.B) {
		for b.Loop() {
			for range 2 {
				data, _ := echo.Codec.Marshal(body)
				if err := echo.Codec.Unmarshal(data, new([]byte)); err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}
