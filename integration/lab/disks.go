package lab

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/daemon/disks"
)

// DiskFault lets a node's disk (from 0) fail reads, writes or syncs; all false ends that. The lab must have been made with
// Spec.DiskFaults. A node that has seen its disk fail does not use it again before it is restarted.
func (l *Lab) DiskFault(ctx context.Context, node string, disk int, read, write, sync bool) error {
	return setFault(ctx, l.adminSocket(node), node, disks.FaultRequest{Path: l.diskPath(node, disk), Read: read, Write: write, Sync: sync})
}

// setFault replaces the faults of one of a node's disks.
func setFault(ctx context.Context, socket, node string, q disks.FaultRequest) error {
	if err := call(ctx, socket, commandMax, http.MethodPost, lowlevel.PathFault, q, nil); err != nil {
		return fmt.Errorf("fault of %s on %s: %w", q.Path, node, err)
	}
	return nil
}

// CheckDisks returns what `clade check` says of the disks of a node, which must not run.
func (l *Lab) CheckDisks(ctx context.Context, node string) (string, error) {
	i, err := l.index(node)
	if err != nil {
		return "", err
	}
	var said strings.Builder
	for _, disk := range l.disksOf(i) {
		out, err := l.Run(ctx, i, []string{"check", disk})
		said.WriteString(out)
		if err != nil { // damage
			fmt.Fprintln(&said, err)
		}
	}
	return said.String(), nil
}

// ballastName is the file that fills a node's file system.
const ballastName = "ballast"

// SmallFSNode returns the node whose files have a small file system of their own, or nothing.
func (l *Lab) SmallFSNode() string {
	if l.Spec.SmallFS == 0 {
		return ""
	}
	return l.Nodes[l.Spec.Nodes-1].Name
}

// mountSmall gives a node's directory a file system of Spec.SmallFS bytes, in memory, if it is the one to have it.
func (l *Lab) mountSmall(i int) error {
	if l.Nodes[i].Name != l.SmallFSNode() {
		return nil
	}
	dir := l.path(l.Nodes[i].Name)
	if err := unix.Mount("clade-lab", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0755", l.Spec.SmallFS)); err != nil {
		return fmt.Errorf("lab: mount a file system of %d bytes at %s: %w", l.Spec.SmallFS, dir, err)
	}
	return nil
}

// unmountSmall takes it away again, with all that is in it; one that is not there is fine.
func (l *Lab) unmountSmall(i int) error {
	if l.Nodes[i].Name != l.SmallFSNode() {
		return nil
	}
	dir := l.path(l.Nodes[i].Name)
	err := unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("lab: unmount %s: %w", dir, err)
	}
	return nil
}

// Fill fills the file system with all of a node's files, its disks included, to the last byte; Unfill makes room again. The node must be the
// SmallFSNode, so no other file system is ever filled.
func (l *Lab) Fill(node string) error {
	if node == "" || node != l.SmallFSNode() {
		return fmt.Errorf("lab %s: node %q has no file system of its own that can be filled", l.Spec.Name, node)
	}
	f, err := os.OpenFile(l.path(node, ballastName), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("lab: fill %s: %w", node, err)
	}
	block := make([]byte, mib)
	for len(block) > 0 && err == nil {
		if _, err = f.Write(block); errors.Is(err, unix.ENOSPC) {
			block, err = block[:len(block)/2], nil // the last holes, too
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("lab: fill %s: %w", node, err)
	}
	return nil
}

// Unfill ends Fill.
func (l *Lab) Unfill(node string) error {
	if err := os.Remove(l.path(node, ballastName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("lab: %w", err)
	}
	return nil
}
