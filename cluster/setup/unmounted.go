package setup

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
)

// CheckMounted returns a temporary error if a data directory holds no node, and /etc/fstab places
// it on a file system that is not mounted.
func CheckMounted(dir string) error {
	if prepared, err := IsPrepared(dir); prepared || err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	fstab, _ := datadir.ReadLines("/etc/fstab") // a container has none
	if point := missingMount(dir, fstab); point != "" {
		return temporaryError{error: refusal.New("mount it; if it is lost, remove its line from /etc/fstab",
			"the data directory %s is on %s, which is not mounted", dir, point)}
	}
	return nil
}

func missingMount(dir string, fstab []string) string {
	for _, line := range fstab {
		fields := strings.Fields(line)
		if len(fields) < 4 || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		point := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if !strings.HasPrefix(dir+"/", point+"/") {
			continue
		}
		if mounted, _ := mountinfo.Mounted(point); !mounted { // the mount point may not exist
			return point
		}
	}
	return ""
}
