//go:build !linux

package device

import (
	"errors"
	"fmt"
)

// errSystem: the programs that talk to nodes build for other systems, and carry this package along.
var errSystem = fmt.Errorf("store: disks need Linux: %w", errors.ErrUnsupported)

// OpenFile needs Linux.
func OpenFile(string) (Device, error) { return nil, errSystem }

// CreateFile needs Linux.
func CreateFile(string, int64) error { return errSystem }

// SyncDir needs Linux.
func SyncDir(string) error { return errSystem }

// Overlap needs Linux.
func Overlap(string, string) bool { return false }

// HeldAs needs Linux.
func HeldAs(string) string { return "" }

// Scratch returns memory from Go's heap.
func Scratch(n int) ([]byte, func()) { return AlignedBytes(n)[:n], func() {} }
