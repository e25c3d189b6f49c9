package fence

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"clade/cluster/core/nvme"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
	"clade/membership"
)

// device is the path of an NVMe block device. It uses passthrough commands, because the generic
// reservation ioctls cannot send Clade's vendor-specific commands.
type device string

// openDevice returns a block device and the NGUID of its volume.
func openDevice(path string) (namespace, string, error) {
	if _, err := os.Stat(path); err != nil {
		return nil, "", fmt.Errorf("%w; see: clade host devices", err)
	}
	nguid := machine.Text(blockdev.Sysfs(path, "nguid"))
	if nguid == "" {
		return nil, "", fmt.Errorf("%s is not a whole NVMe volume; AoE hosts need via=api", path)
	}
	return device(path), nguid, nil
}

func (d device) reserve(q membership.ReservationRequest) error {
	return d.execute(nvme.NewReservation(q))
}

func (d device) hosts() (*nvme.FenceReport, error) {
	c, _ := nvme.NewReservation(membership.ReservationRequest{Action: membership.ReservationHosts})
	data := make([]byte, c.DataBytes())
	if err := d.execute(c, data); err != nil {
		return nil, err
	}
	return nvme.ParseFenceReport(data)
}

func (d device) use() deviceUse { return useOfDevices(string(d)) }

// useOfDevices looks at the paths that may lead to one volume.
func useOfDevices(paths ...string) (use deviceUse) {
	for _, path := range paths {
		if blockdev.Claimed(path) {
			return useClaimed
		}
		if blockdev.Number(path) != 0 {
			use = useIdle
		}
	}
	return use
}

// passthrough is the kernel's struct nvme_passthru_cmd.
type passthrough struct {
	opcode    uint8
	_         [3]byte
	namespace uint32
	_         [16]byte
	data      uint64
	_         uint32
	dataBytes uint32
	dword10   uint32
	dword11   uint32
	_         [24]byte
}

const ioctlIOCommand = 0xC0484E43 // NVME_IOCTL_IO_CMD

func (d device) execute(c nvme.Command, data []byte) error {
	f, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // it is read-only
	var pinner runtime.Pinner
	pinner.Pin(&data[0])
	defer pinner.Unpin()
	p := passthrough{opcode: c.Opcode(), namespace: c.Namespace(),
		data: uint64(uintptr(unsafe.Pointer(&data[0]))), dataBytes: uint32(len(data)),
		dword10: binary.LittleEndian.Uint32(c[40:]), dword11: binary.LittleEndian.Uint32(c[44:])}
	switch status, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlIOCommand, uintptr(unsafe.Pointer(&p))); {
	case errno != 0:
		return errno
	case status != 0:
		return nvme.Status(status)
	}
	return nil
}
