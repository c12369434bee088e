//go:build !linux

package storage

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const errCorruptFS = syscall.EIO

func dropPageCache(vfs.File) {}
