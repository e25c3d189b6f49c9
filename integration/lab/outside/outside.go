// Package outside is all that a node knows of labs. It serves the node's web UI outside of its
// network namespace, where the lab's creator has a browser, and applies injected clock jumps, the
// lab's limit of socket buffers, its slow storage, and its changes to the core loop.
package outside

import (
	"net"
	"os"
	"os/exec"
	"strconv"

	"clade/cluster/admin"
)

// SocketBytesVariable holds the size of the largest socket buffer that a lab's node may ask for.
const SocketBytesVariable = "CLADE_LAB_SOCKET_BYTES"

// SocketBytesMax returns that size, or 0 for no limit.
func SocketBytesMax() int {
	bytes, _ := strconv.Atoi(os.Getenv(SocketBytesVariable)) // not set outside of labs
	return bytes
}

const (
	// pageVariable is set if the node has inherited a listener as pageFD.
	pageVariable = "CLADE_LAB_PAGE"
	// pageFD is above the descriptors that a guardian assigns, so that its worker inherits it.
	pageFD = 240
)

// PassPageListener gives the node that cmd starts a listener on this process's loopback address,
// if a port is free. Call release after the start.
func PassPageListener(cmd *exec.Cmd) (release func()) {
	l, err := admin.FreePage()
	if err != nil {
		return func() {}
	}
	defer l.Close() //nolint:errcheck // the file keeps the socket open
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		return func() {}
	}
	const firstExtraFD = 3
	cmd.ExtraFiles = append(make([]*os.File, pageFD-firstExtraFD), file)
	cmd.Env = append(cmd.Env, pageVariable+"=1")
	return func() { _ = file.Close() }
}

// PageListener returns the listener of PassPageListener, or nil. Call it once.
func PageListener() net.Listener {
	if os.Getenv(pageVariable) == "" {
		return nil
	}
	file := os.NewFile(pageFD, "web UI")
	defer file.Close()             //nolint:errcheck // the listener has its own descriptor
	l, _ := net.FileListener(file) // nil: the node listens inside its namespace
	return l
}
