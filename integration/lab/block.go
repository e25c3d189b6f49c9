package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const imageSuffix = ".img" // of the file behind a block device

// makeBlockDevice makes a block device out of a disk's file: path becomes a link to it.
func makeBlockDevice(path string, sizeBytes uint64) error {
	if err := os.Rename(path, path+imageSuffix); err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	device, err := losetup("--find", "--show", path+imageSuffix)
	if err != nil {
		return err
	}
	if sizeBytes >= largeDiskBytes { // reading its holes would fill the page cache with zeros
		_, _ = losetup("--direct-io=on", device) // not every file system supports that
	}
	if err := os.Symlink(device, path); err != nil {
		_, derr := losetup("--detach", device)
		return errors.Join(fmt.Errorf("lab: %w", err), derr)
	}
	return nil
}

// detachBlockDevices takes the block devices away that lie over the disks in a node's directory.
func detachBlockDevices(dir string) error {
	images, _ := filepath.Glob(filepath.Join(dir, "disk*"+imageSuffix)) // the pattern is good
	for _, image := range images {
		devices, err := losetup("--noheadings", "--output", "NAME", "--associated", image)
		if err != nil {
			return err
		}
		for _, device := range strings.Fields(devices) {
			if _, err := losetup("--detach", device); err != nil {
				return err
			}
		}
	}
	return nil
}

func losetup(args ...string) (string, error) {
	out, err := exec.Command("losetup", args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("lab: losetup %s: %w: %s", strings.Join(args, " "), err, text)
	}
	return text, nil
}
