//go:build !linux

package harness

import (
	"errors"
	"os"
	"time"
)

func freeze(*process) error { return errors.ErrUnsupported }

// CPU time and memory of other processes are measured on Linux only; elsewhere they are 0 and not
// printed.
func cpuOf(int) (time.Duration, error) { return 0, nil }
func memoryOf(int) (int64, error)      { return 0, nil }

// WrittenTo returns 0, because device statistics are not available on this system.
func WrittenTo(string) int64 { return 0 }

func syncData(f *os.File) error { return f.Sync() }

func onDisk(string) (name string, lasts bool) { return "unknown", true }

func procField(string, string) string { return "unknown" }
