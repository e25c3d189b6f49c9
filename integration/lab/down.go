package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// killMax is how long a killed process may take to end: it may wait for a slow disk.
const killMax = time.Minute

// Down takes a lab away: processes, namespaces, files. It can be repeated after a failure, and works on what a killed Up has left.
// If a node has logged a violated invariant, Down removes the lab and returns ErrViolation.
func (l *Lab) Down() error {
	violations := l.CheckLogs()
	return errors.Join(violations, l.remove())
}

func (l *Lab) remove() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for i := range l.Nodes {
		errs = append(errs, l.killAll(l.Nodes[i].Name))
	}
	errs = append(errs, l.killAll(rackRelayName), l.killAll(agentsName))
	for _, link := range l.siteLinks() {
		errs = append(errs, link.unplug())
	}
	for _, name := range l.namespaces() {
		errs = append(errs, removeNamespace(name))
	}
	for i := range l.Nodes {
		errs = append(errs, l.removeFiles(i))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("lab %s is not down: try again: clade lab down --name %s: %w", l.Spec.Name, l.Spec.Name, err)
	}
	for _, name := range []string{stateFileName, stateFileName + ".new", hostKeyFile} {
		if err := os.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("lab: %w", err)
		}
	}
	_ = os.Remove(l.Spec.Dir) // fails if it holds other files: they stay
	l.unclaim()
	return nil
}

// removeFiles removes all that the i-th node keeps, and what was attached and mounted for that.
func (l *Lab) removeFiles(i int) error {
	dir := l.path(l.Nodes[i].Name)
	if err := detachBlockDevices(dir); err != nil {
		return err
	}
	if err := l.unmountSmall(i); err != nil {
		return err
	}
	err := errors.Join(os.RemoveAll(dir), os.RemoveAll(l.speedPath(l.Nodes[i].Name)), os.RemoveAll(l.imageDir(i)))
	if err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	return nil
}

// killAll kills all processes of a node and waits until they are gone. One may start another while we look: look again.
func (l *Lab) killAll(node string) error {
	deadline := time.Now().Add(killMax)
	for nobody := 0; nobody < 2; time.Sleep(lookEach) {
		ps, err := l.left(node)
		if err != nil {
			return err
		}
		nobody++
		for _, p := range ps {
			nobody = 0
			if err := l.signal(node, p, unix.SIGKILL); err != nil {
				return err
			}
		}
		if nobody == 0 && time.Now().After(deadline) {
			return fmt.Errorf("lab: process %d of %s does not die", ps[0].Pid, node)
		}
	}
	return nil
}

// Sweep takes away what killed makers have left: labs that were never finished, and those that were to live no longer than
// their maker. It returns their names.
func Sweep() ([]string, error) {
	if os.Geteuid() != 0 {
		return nil, nil // the labs that it can see are root's
	}
	names, err := List()
	if err != nil {
		return nil, err
	}
	var swept []string
	var errs []error
	for _, name := range names {
		gone, err := sweepOne(name)
		if gone {
			swept = append(swept, name)
		}
		errs = append(errs, err)
	}
	return swept, errors.Join(errs...)
}

// sweepOne removes a lab that should not outlive its maker, if the maker no longer holds its lock.
func sweepOne(name string) (bool, error) {
	f, err := os.OpenFile(registryPath(name), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("lab %s: %w", name, err)
	}
	defer f.Close() //nolint:errcheck // only its lock matters
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return false, nil // its maker lives
	}
	if same, err := sameFile(f, registryPath(name)); err != nil || !same {
		return false, err // taken down, and perhaps made again, between the two calls
	}
	l, err := Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		// Killed before lab.json was written, or its directory was removed by hand: nothing but the entry is known.
		return true, os.Remove(registryPath(name))
	}
	if err != nil {
		return false, err
	}
	if l.Phase == phaseUp && !l.Spec.Held {
		return false, nil
	}
	return true, l.remove()
}

func sameFile(f *os.File, path string) (bool, error) {
	a, err := f.Stat()
	if err != nil {
		return false, fmt.Errorf("lab: %w", err)
	}
	b, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("lab: %w", err)
	}
	return os.SameFile(a, b), nil
}
