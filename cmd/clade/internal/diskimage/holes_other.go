//go:build !linux

package diskimage

import "os"

// seekData skips nothing, because holes are detected on Linux only.
func seekData(_ *os.File, offset int64) int64 { return offset }
