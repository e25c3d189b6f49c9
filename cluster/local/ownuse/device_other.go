//go:build !linux

package ownuse

// deviceOf knows nothing here: only Linux has the AoE driver and /sys.
func deviceOf(string) string { return "" }
