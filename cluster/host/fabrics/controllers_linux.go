package fabrics

import (
	"encoding/binary"
	"strings"

	"golang.org/x/sys/unix"
)

// readControllers parses struct linux_dirent64, because os.ReadDir drops the inode numbers.
func readControllers(dir string) (all []entry) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil { // the driver is not loaded
		return nil
	}
	defer unix.Close(fd) //nolint:errcheck // nothing was written
	const lengthAt, nameAt = 16, 19
	var buffer [16 << 10]byte
	for {
		n, _ := unix.Getdents(fd, buffer[:]) // sysfs does not fail
		if n <= 0 {
			return all
		}
		for rest := buffer[:n]; len(rest) > 0; rest = rest[binary.NativeEndian.Uint16(rest[lengthAt:]):] {
			if name := unix.ByteSliceToString(rest[nameAt:]); strings.HasPrefix(name, "nvme") {
				all = append(all, entry{controller(dir + "/" + name), binary.NativeEndian.Uint64(rest)})
			}
		}
	}
}
