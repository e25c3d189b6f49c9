package guest

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Kernel is the pinned release of a guest's kernel, as in the name of its Debian package, or the
// name of a Debian suite.
type Kernel string

// The kernels of Debian 12 and 13. Debian 12 has packages of both.
const (
	Linux61  Kernel = "6.1.0-59"
	Linux612 Kernel = "6.12.122"
)

// The latest kernels of the first Debian release with NVMe/TCP, and of the newest backports.
const (
	LinuxOldest Kernel = "bullseye"
	LinuxNewest Kernel = "trixie-backports"
)

func (k Kernel) isSuite() bool { return !strings.Contains(string(k), ".") }

// unpack returns a tree with the kernel and its modules.
func (k Kernel) unpack(ctx context.Context, cache string) (_ *tree, err error) {
	source := hostApt(cache)
	if k.isSuite() {
		if source, err = suiteApt(ctx, cache, string(k)); err != nil {
			return nil, err
		}
	}
	names, err := source.query(ctx, "pkgnames", "linux-")
	if err != nil {
		return nil, err
	}
	available := strings.Fields(names)
	version, found := strings.CutPrefix(k.choose(available), "linux-image-")
	if !found {
		return nil, fmt.Errorf("guest: Debian offers no kernel like %s: run apt-get update", k)
	}
	// Since Linux 6.19, the image package only depends on these.
	packages := []string{"linux-binary-" + version, "linux-modules-" + version, "linux-base-" + version}
	if !slices.Contains(available, packages[0]) {
		packages = []string{"linux-image-" + version}
	}
	return source.unpack(ctx, cache, version, packages)
}

// bzImage returns the path of the kernel in its tree.
func (t *tree) bzImage() string {
	at, err := t.find("vmlinuz-"+t.kernel, []string{"boot"})
	if err != nil {
		at = filepath.Join("lib/modules", t.kernel, "vmlinuz")
	}
	return filepath.Join(t.root, at)
}

// kernelPackage matches the standard flavour. The cloud flavour lacks the AoE driver.
var kernelPackage = regexp.MustCompile(`^linux-image-(\d+\.\d+\.[\d-]*\d)(\+deb\d+(\+\d+)?)?-amd64$`)

// choose picks the pinned release from the available packages. Mirrors drop old releases, so it
// falls back to the newest of the same series, and on another Debian release to the newest of all.
func (k Kernel) choose(packages []string) string {
	pinned := releaseNumbers(string(k))
	best, bestRank := "", []int{}
	for _, name := range packages {
		m := kernelPackage.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		release := releaseNumbers(m[1])
		match := 0
		if slices.Equal(release, pinned) {
			match = 2
		} else if !k.isSuite() && slices.Equal(release[:2], pinned[:2]) {
			match = 1
		}
		rank := append([]int{match}, release...)
		if cmp.Or(slices.Compare(rank, bestRank), strings.Compare(name, best)) > 0 {
			best, bestRank = name, rank
		}
	}
	return best
}

func releaseNumbers(release string) (numbers []int) {
	for _, field := range strings.FieldsFunc(release, func(r rune) bool { return r == '.' || r == '-' }) {
		n, _ := strconv.Atoi(field) // 0 for a suite
		numbers = append(numbers, n)
	}
	return numbers
}
