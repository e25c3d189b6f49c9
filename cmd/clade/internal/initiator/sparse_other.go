//go:build !linux

package initiator

import "os"

// fileData returns the dataFinder of a file. Holes are detected on Linux only.
func fileData(*os.File) dataFinder { return allData }
