package device

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// ErrZoned means that a device accepts only sequential writes.
var ErrZoned = errors.New("a host-managed zoned device (SMR or ZNS), which accepts only sequential writes")

// checkZones refuses a host-managed zoned device, given its directory in sysfs. Such a device has
// no partitions, and a device-mapper target on top of one says itself whether it is zoned.
func checkZones(sysDir string) error {
	model, _ := os.ReadFile(filepath.Join(sysDir, "queue/zoned")) // without it, the first write fails
	if strings.TrimSpace(string(model)) == "host-managed" {
		return ErrZoned
	}
	return nil
}
