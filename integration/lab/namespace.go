package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const netnsDir = "/run/netns"

// aside runs do on a thread of its own, which may enter other network namespaces. The thread is brought back afterwards, or ends.
func aside(do func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // without an unlock, the thread ends with the goroutine
		home, err := netns.Get()
		if err != nil {
			result <- fmt.Errorf("lab: this thread's network namespace: %w", err)
			return
		}
		defer home.Close() //nolint:errcheck // only read
		err = do()
		if netns.Set(home) == nil {
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// inside runs do on a thread that is in a network namespace. Sockets that do opens and processes that it starts stay there.
func inside(namespace string, do func() error) error {
	return aside(func() error {
		ns, err := netns.GetFromPath(filepath.Join(netnsDir, namespace))
		if err != nil {
			return fmt.Errorf("lab: network namespace %s: %w", namespace, err)
		}
		defer ns.Close() //nolint:errcheck // only read
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("lab: enter network namespace %s: %w", namespace, err)
		}
		return do()
	})
}

// shareNamespaces makes the directory of named network namespaces a shared mount of its own, under the same lock, as the first `ip netns add` on a
// machine does. If that came later, it would hide our namespaces' mounts below its own, and they could not be removed.
func shareNamespaces() error {
	if err := os.MkdirAll(netnsDir, 0o755); err != nil { //nolint:gosec // everybody may list them
		return err
	}
	unlock, err := lockDir(netnsDir)
	if err != nil {
		return err
	}
	defer unlock()
	share := func() error { return unix.Mount("", netnsDir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	if err := share(); !errors.Is(err, unix.EINVAL) { // EINVAL: it is no mount yet
		return err
	}
	if err := unix.Mount(netnsDir, netnsDir, "none", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", netnsDir, err)
	}
	return share()
}

// makeNamespace makes a named network namespace, as `ip netns add` does.
func makeNamespace(name string) error {
	if err := shareNamespaces(); err != nil {
		return fmt.Errorf("lab: network namespaces: %w", err)
	}
	err := aside(func() error {
		ns, err := netns.NewNamed(name)
		if err == nil {
			_ = ns.Close() // its mount keeps it
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("lab: make network namespace %s: %w", name, err)
	}
	return nil
}

// removeNamespace removes a named network namespace with all its interfaces; one that is not there is fine. The mount may be
// gone while the file is still there, if the maker was killed in between.
func removeNamespace(name string) error {
	path := filepath.Join(netnsDir, name)
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("lab: unmount %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("lab: %w", err)
	}
	return nil
}

// namespaces returns the names of all namespaces of the lab.
func (l *Lab) namespaces() []string {
	out := []string{l.SANNamespace(), l.clusterNamespace(), l.InitiatorNamespace()}
	if l.Spec.NVMe {
		out = append(out, l.RouterNamespace())
	}
	for i := range l.Nodes {
		if l.Nodes[i].Nth == 0 {
			out = append(out, l.nodeNamespace(i))
		}
	}
	return out
}

// SANNamespace returns the namespace that holds the SAN's switches.
func (l *Lab) SANNamespace() string { return l.Spec.namespace("san") }

// InitiatorNamespace returns the namespace for initiators.
func (l *Lab) InitiatorNamespace() string { return l.Spec.namespace("ini") }

func (l *Lab) clusterNamespace() string { return l.Spec.namespace("net") }

func (l *Lab) nodeNamespace(i int) string { return l.Spec.namespace(l.Nodes[i].Place()) }
