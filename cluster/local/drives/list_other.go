//go:build !linux

package drives

import "errors"

// Blank is not implemented on this system.
func Blank() ([]Disk, error) { return nil, errors.New("only Linux can list its blank devices") }
