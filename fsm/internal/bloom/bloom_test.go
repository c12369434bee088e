package bloom

import (
	"encoding/binary"
	"testing"
)

// A filter has all its keys and few others, also after it has stopped growing.
func TestFilter(t *testing.T) {
	const samples = 10_000
	var buf [8]byte
	key := func(i int) []byte { return binary.BigEndian.AppendUint64(buf[:0], uint64(i)) }
	f := New()
	for _, size := range []int{0, 1, 4097, 100_000, 4_300_000} {
		for f.Len() < size {
			f.Add(key(f.Len()))
		}
		for i := size - 1; i >= 0; i -= 1 + size/samples {
			if !f.MayContain(key(i)) {
				t.Fatalf("%d keys: key %d is missing", size, i)
			}
		}
		wrong, bytes := 0, 0
		for i := range samples {
			if f.MayContain(key(size + i)) {
				wrong++
			}
		}
		for _, layer := range f.layers {
			bytes += 8 * len(layer)
		}
		if limit := min(8<<10+4*size, 8<<20); wrong > samples/10 || bytes > limit {
			t.Errorf("%d keys: got %d false positives and %d bytes, want at most %d and %d", size, wrong, bytes, samples/10, limit)
		}
	}
}
