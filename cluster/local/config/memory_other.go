//go:build !linux

package config

func machineBytes() uint64 { return 0 }
