package nbd

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// tryWrite writes what a connection takes without waiting, and returns the rest. After an error
// that is everything, and an ordinary write reports the error.
func tryWrite(conn net.Conn, buffers net.Buffers) net.Buffers {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return buffers
	}
	n := 0
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Write(func(fd uintptr) bool {
			n, _ = unix.Writev(int(fd), buffers)
			return true
		})
	}
	for ; n > 0 && n >= len(buffers[0]); buffers = buffers[1:] {
		n -= len(buffers[0])
	}
	if n > 0 {
		buffers[0] = buffers[0][n:]
	}
	return buffers
}
