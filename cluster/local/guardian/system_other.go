//go:build !linux

package guardian

import (
	"log/slog"
	"syscall"
)

func workerAttributes(*int) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func localFileSystem(int) bool { return false }

// StandShortMemory does nothing here.
func StandShortMemory(*slog.Logger) {}

// MissingSafeguards is empty here.
func MissingSafeguards() []Safeguard { return nil }
