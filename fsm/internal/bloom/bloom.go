// Package bloom is a Bloom filter that grows with its contents.
package bloom

import "hash/maphash"

const (
	keysPerWord = 4       // with bitsPerKey, a full layer has about 0.5% false positives
	bitsPerKey  = 5       // all in one word, so that a layer costs one memory access
	firstWords  = 1 << 10 // each further layer has twice as many
	maxLayers   = 10      // 8 MiB, for four million keys
)

// A Filter is a set of keys that may wrongly report a key as present, but never as absent. It takes
// two to four bytes per key, and at most 8 MiB. Beyond that size, false positives become more
// frequent. It is not safe for concurrent use.
type Filter struct {
	seed           maphash.Seed
	layers         [][]uint64 // keys are added to the last
	keys, capacity int
}

// New returns an empty filter.
func New() *Filter { return &Filter{seed: maphash.MakeSeed()} }

// Add adds a key.
func (f *Filter) Add(key []byte) {
	if f.keys == f.capacity && len(f.layers) < maxLayers {
		words := firstWords << len(f.layers)
		f.layers = append(f.layers, make([]uint64, words))
		f.capacity += words * keysPerWord
	}
	f.keys++
	word, bits := f.locate(key)
	last := f.layers[len(f.layers)-1]
	last[word&uint64(len(last)-1)] |= bits
}

// MayContain returns false only if key was never added.
func (f *Filter) MayContain(key []byte) bool {
	word, bits := f.locate(key)
	for _, layer := range f.layers {
		if layer[word&uint64(len(layer)-1)]&bits == bits {
			return true
		}
	}
	return false
}

// Len returns the number of calls of Add.
func (f *Filter) Len() int { return f.keys }

// locate returns the key's word, which is yet to be reduced to a layer's size, and its bits there.
func (f *Filter) locate(key []byte) (word, bits uint64) {
	hash := maphash.Bytes(f.seed, key)
	for range bitsPerKey {
		bits |= 1 << (hash % 64)
		hash /= 64
	}
	return hash, bits
}
