// Package outside is all that a node knows of labs. It serves the node's web UI outside of its
// network namespace, where the lab's creator has a browser, and applies injected clock jumps.
package outside

import (
	"fmt"
	"net"
	"os"
	"runtime"

	"github.com/vishvananda/netns"

	"clade/cluster/admin"
)

// variable tells a lab's node where its maker's network is.
const variable = "CLADE_LAB_OUTSIDE"

// Environment is the entry for the environment of a lab's node. This process is the maker.
func Environment() string { return fmt.Sprintf("%s=/proc/%d/ns/net", variable, os.Getpid()) }

// PageListener returns the listener for the page of a node that a lab has started, on the loopback address of the lab's maker; nil for any
// other node, and where that network cannot be entered.
func PageListener() net.Listener {
	path := os.Getenv(variable)
	if path == "" {
		return nil
	}
	result := make(chan net.Listener, 1)
	go func() {
		runtime.LockOSThread() // without an unlock, the thread ends with the goroutine
		ns, err := netns.GetFromPath(path)
		if err != nil {
			result <- nil
			return
		}
		defer ns.Close() //nolint:errcheck // only read
		if netns.Set(ns) != nil {
			result <- nil
			return
		}
		l, _ := admin.FreePage() // nil: no port is free
		result <- l
	}()
	return <-result
}
