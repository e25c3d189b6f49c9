//go:build !linux

package diskimage

import (
	"io/fs"
	"os"
)

// lock does nothing, because other users of a source are detected on Linux only.
func lock(*os.File, fs.FileInfo, string) (unlock func(), _ error) { return func() {}, nil }
