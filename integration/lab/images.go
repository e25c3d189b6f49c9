package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// ImagePart says what is restored from a node's image.
type ImagePart string

// The parts of an image.
const (
	WholeMachine ImagePart = "machine"
	SystemDisk   ImagePart = "system disk" // the data directory
	DataDisks    ImagePart = "data disks"
)

// machineImageSuffix follows a node's name in the name of the directory that holds its image.
const machineImageSuffix = ".image"

func (l *Lab) imageDir(i int) string { return l.path(l.Nodes[i].Name + machineImageSuffix) }

// diskFiles returns the files that hold the contents of a node's disks.
func (l *Lab) diskFiles(i int) []string {
	files := l.disksOf(i)
	for k := 0; l.Spec.BlockDevices && k < len(files); k++ {
		files[k] += imageSuffix
	}
	return files
}

// allNamed returns the nodes that the names stand for, as in Do.
func (l *Lab) allNamed(names []string) (nodes []int, _ error) {
	for _, name := range names {
		some, err := named(l.Nodes, name)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, some...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

// TakeImages copies the data directories and disks of nodes, and replaces their previous images.
// The nodes are paused meanwhile, so the images are crash-consistent and from one moment.
func (l *Lab) TakeImages(names ...string) error {
	nodes, err := l.allNamed(names)
	if err != nil {
		return err
	}
	return l.whilePaused(nodes, func() (err error) {
		for k := 0; err == nil && k < len(nodes); k++ {
			err = l.takeImage(nodes[k])
		}
		return err
	})
}

// whilePaused stops those of the nodes that run, for the duration of do.
func (l *Lab) whilePaused(nodes []int, do func() error) error {
	running := slices.DeleteFunc(slices.Clone(nodes), func(i int) bool {
		ps, err := l.processesOf(l.Nodes[i].Name)
		return err == nil && (len(ps) == 0 || ps[0].State == 'T')
	})
	err := l.signalAll(running, unix.SIGSTOP)
	if err == nil {
		err = do()
	}
	return errors.Join(err, l.signalAll(running, unix.SIGCONT))
}

func (l *Lab) clearImage(i int) error {
	dir := l.imageDir(i)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	return nil
}

func (l *Lab) takeImage(i int) error {
	if err := l.clearImage(i); err != nil {
		return err
	}
	dir := l.imageDir(i)
	if err := copyInto(dir, append(l.diskFiles(i), l.nodeDir(l.Nodes[i].Name))); err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	return nil
}

// RestoreImages cuts the power of nodes, and restores a part of their images. The nodes stay off.
func (l *Lab) RestoreImages(part ImagePart, names ...string) error {
	nodes, err := l.switchOffImaged(names)
	for k := 0; err == nil && k < len(nodes); k++ {
		err = l.restoreImage(nodes[k], part)
	}
	return err
}

// switchOffImaged cuts the power of nodes, unless one of them has no image.
func (l *Lab) switchOffImaged(names []string) ([]int, error) {
	nodes, err := l.allNamed(names)
	if err != nil {
		return nil, err
	}
	for _, i := range nodes {
		if _, err := os.Stat(l.imageDir(i)); err != nil {
			return nil, &UsageError{fmt.Errorf("lab: %s has no image; take one: clade lab fault image %[1]s --name %s",
				l.Nodes[i].Name, l.Spec.Name)}
		}
	}
	return nodes, l.endRunning(nodes)
}

func (l *Lab) restoreImage(i int, part ImagePart) error {
	name := l.Nodes[i].Name
	var files []string
	if part != SystemDisk {
		files = l.diskFiles(i)
	}
	if part != DataDisks {
		if err := l.loseDirectory(name); err != nil {
			return err
		}
		files = append(files, l.nodeDir(name))
	}
	for k, file := range files {
		files[k] = filepath.Join(l.imageDir(i), filepath.Base(file))
	}
	return copyInto(l.path(name), files)
}

// copyInto keeps holes, and overwrites files in place, so that loop devices stay attached to them.
func copyInto(dir string, files []string) error {
	if len(files) == 0 {
		return nil
	}
	args := append([]string{"--archive", "--target-directory", dir, "--"}, files...)
	if out, err := exec.Command("cp", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("lab: copy to %s: %w: %s", dir, err, out)
	}
	return nil
}
