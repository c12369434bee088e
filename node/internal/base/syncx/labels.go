package syncx

import (
	_ "runtime/pprof" // for go:linkname
	"unsafe"
)

// Labels are the pprof labels of a goroutine. Package pprof can read only those of a context, which may differ.
// The runtime promises to keep the two functions below; see go.dev/issue/67401.
type Labels unsafe.Pointer

// GoroutineLabels returns the labels of the calling goroutine.
//
//go:linkname GoroutineLabels runtime/pprof.runtime_getProfLabel
func GoroutineLabels() Labels

// SetGoroutineLabels replaces the labels of the calling goroutine.
//
//go:linkname SetGoroutineLabels runtime/pprof.runtime_setProfLabel
func SetGoroutineLabels(Labels)
