package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// LoseDirectories ends all nodes at once, as when power fails, and deletes the data directories of some of them for good. Disks stay.
func (l *Lab) LoseDirectories(nodes ...string) error {
	if err := l.endRunning(Named(l.Nodes, AllNodes)); err != nil {
		return err
	}
	for _, name := range nodes {
		if err := l.loseDirectory(name); err != nil {
			return err
		}
	}
	return nil
}

// loseDirectory deletes the data directory of a node that does not run.
func (l *Lab) loseDirectory(name string) error {
	files, err := os.ReadDir(l.nodeDir(name)) // not the directory itself: a file system may be mounted there
	if err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	for _, f := range files {
		if err := os.RemoveAll(filepath.Join(l.nodeDir(name), f.Name())); err != nil {
			return fmt.Errorf("lab: %w", err)
		}
	}
	return nil
}

// Recover founds the cluster anew on a node, with the remains of the others, as
// docs/operate/recovery.md describes, and starts all nodes. It returns the commands that it used.
// The flags are for that node's command.
func (l *Lab) Recover(ctx context.Context, at string, flags ...string) (typed []string, err error) {
	first, err := l.index(at)
	if err != nil {
		return nil, err
	}
	const token = "lab-recovers"
	commands := make([][]string, len(l.Nodes))
	for i := range l.Nodes {
		args := append([]string{"recover"}, l.via(l.Nodes[i].Name)...)
		if i == first {
			args = append(args, "--confirm", l.Spec.Name, "--token", token)
			args = append(args, flags...)
		} else {
			args = append(args, "--with", l.clusterAddr(first), "--token", token)
		}
		if _, err := os.Stat(filepath.Join(l.nodeDir(l.Nodes[i].Name), "node.json")); err != nil { // else the directory names them
			for _, d := range l.disksOf(i) {
				args = append(args, "--disk", d)
			}
			if l.Nodes[i].Witness {
				args = append(args, l.memberFlags(i, nil)[2:]...)
			}
		}
		commands[i] = args
		typed = append(typed, "clade "+strings.Join(args, " "))
	}
	errs := make([]error, len(l.Nodes))
	var wg sync.WaitGroup
	for i, args := range commands {
		wg.Go(func() { _, errs[i] = l.Run(ctx, i, args) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return typed, err
	}
	for i := range l.Nodes {
		if err := l.Serve(i); err != nil {
			return typed, err
		}
	}
	return typed, nil
}

// Recovery is one recovery, as it is reported.
type Recovery struct {
	Lost  []string      // nodes without a data directory
	Typed []string      // commands
	Took  time.Duration // from the first of them until all volumes were healthy
}

// LoseAndRecover does both: all directories but those of the last keep nodes are lost.
func (l *Lab) LoseAndRecover(ctx context.Context, keep int) (*Recovery, error) {
	out := &Recovery{}
	for i := range l.Nodes[:len(l.Nodes)-keep] {
		out.Lost = append(out.Lost, l.Nodes[i].Name)
	}
	if err := l.LoseDirectories(out.Lost...); err != nil {
		return nil, err
	}
	began, at := time.Now(), slices.IndexFunc(l.Nodes, func(m Member) bool { return !m.Witness })
	if keep > 0 {
		at = len(l.Nodes) - 1
	}
	var err error
	if out.Typed, err = l.Recover(ctx, l.Nodes[at].Name); err != nil {
		return out, err
	}
	err = AwaitHealthy(ctx, l)
	out.Took = time.Since(began)
	return out, err
}
