//go:build !linux && !darwin

package datadir

// FreeMiB returns -1: unknown.
func FreeMiB(string) int64 { return -1 }
