package guest

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Kernel is the pinned release of a guest's kernel, as in the name of its Debian package.
type Kernel string

// The kernels of Debian 12 and 13. Debian 12 has packages of both.
const (
	Linux61  Kernel = "6.1.0-59"
	Linux612 Kernel = "6.12.122"
)

// findPackage returns the package of the kernel.
func (k Kernel) findPackage(ctx context.Context, cache string) (string, error) {
	names, err := aptCache(ctx, cache, "pkgnames", "linux-image-")
	if err != nil {
		return "", err
	}
	if name := k.choose(strings.Fields(names)); name != "" {
		return name, nil
	}
	return "", fmt.Errorf("guest: Debian offers no kernel like %s: run apt-get update", k)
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
		} else if slices.Equal(release[:2], pinned[:2]) {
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
		n, _ := strconv.Atoi(field) // it has only digits
		numbers = append(numbers, n)
	}
	return numbers
}
