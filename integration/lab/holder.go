package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Hold is the process that keeps a user's namespaces alive while a lab is up or a lab command runs.
// It closes report when it is ready, or first writes why it cannot work. When ctx ends it removes
// all labs, because no command could reach them any more.
func Hold(ctx context.Context, report io.WriteCloser) error {
	if !Rootless() {
		return &UsageError{errors.New("only other lab commands can start this one")}
	}
	listener, err := prepareHolder()
	if err != nil {
		fmt.Fprint(report, err)
	}
	if err := errors.Join(err, report.Close()); err != nil {
		return err
	}
	joined, left := make(chan net.Conn), make(chan struct{})
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			joined <- conn
		}
	}()
	abandoned := time.After(commandMax) // in case the command that started it was killed
	for commands := 0; ; {
		select {
		case conn := <-joined:
			commands++
			go func() {
				fmt.Fprintln(conn, os.Getpid())
				_, _ = io.Copy(io.Discard, conn) // until the command has ended
				_ = conn.Close()
				left <- struct{}{}
			}()
		case <-left:
			commands--
		case <-abandoned:
		case <-ctx.Done():
			return downAll()
		}
		if commands > 0 {
			continue
		}
		_, _ = Sweep() // 'clade lab down' reports what cannot be removed
		if names, err := List(); len(names) == 0 {
			return err
		}
	}
}

func prepareHolder() (net.Listener, error) {
	if err := mountPrivateRun(); err != nil {
		return nil, fmt.Errorf("mount /run: %w", err)
	}
	if err := tryNetwork(); err != nil {
		return nil, err
	}
	path := filepath.Join(os.Getenv(homeVariable), holderSocket)
	_ = os.Remove(path) // that of a previous holder
	return net.Listen("unix", path)
}

// mountPrivateRun makes /run writable, for the registry and the named network namespaces. Its other
// directories and links stay visible where possible: programs or temporary files may be there.
func mountPrivateRun() error {
	const run = "/run"
	old, err := os.Open(run)
	if err != nil {
		return err
	}
	defer old.Close() //nolint:errcheck // only read
	entries, err := old.ReadDir(0)
	if err != nil {
		return err
	}
	if err := unix.Mount("clade-lab", run, "tmpfs", 0, "mode=0755"); err != nil {
		return err
	}
	for _, e := range entries {
		from := fmt.Sprintf("/proc/self/fd/%d/%s", old.Fd(), e.Name())
		to := filepath.Join(run, e.Name())
		switch {
		case to == netnsDir || to == registryDir:
		case e.Type() == fs.ModeSymlink:
			target, _ := os.Readlink(from)
			_ = os.Symlink(target, to)
		case e.IsDir() && os.Mkdir(to, 0o755) == nil:
			_ = unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, "")
		}
	}
	return nil
}

// tryNetwork finds out early whether namespaces, switches and cables can be created, so that the
// demo can still do without.
func tryNetwork() (err error) {
	const name = "trial"
	if err := makeNamespace(name); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeNamespace(name)) }()
	s, err := openSpace(name)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.addBridge(clusterBridge, clusterMTU); err != nil {
		return err
	}
	return s.plug(clusterBridge, name, s, clusterNIC, clusterMTU)
}

func downAll() error {
	names, err := List()
	for _, name := range names {
		l, failure := Open(name)
		if failure == nil {
			failure = l.Down()
		}
		err = errors.Join(err, failure)
	}
	return err
}
