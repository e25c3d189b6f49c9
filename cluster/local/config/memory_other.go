//go:build !linux

package config

func machineBytes() uint64 { return 0 }

func dataLimitBytes() uint64 { return 0 }
