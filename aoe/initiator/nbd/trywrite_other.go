//go:build !linux

package nbd

import "net"

// tryWrite writes nothing on this system, and returns all buffers.
func tryWrite(_ net.Conn, buffers net.Buffers) net.Buffers { return buffers }
