//go:build !linux

package writeback

import (
	"errors"
	"os"
)

func flush(*os.File) error { return errors.ErrUnsupported }
