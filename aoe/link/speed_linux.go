package link

import (
	"math"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SpeedMbit returns the speed that an interface has negotiated, in Mbit/s. It returns 0 if that is
// unknown, as without a carrier or for many virtual interfaces. The call waits for the driver.
func SpeedMbit(name string) int {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer closeAll(fd)
	settings := struct { // struct ethtool_cmd
		cmd       uint32
		_         [8]byte
		speedLow  uint16
		_         [14]byte
		speedHigh uint16
		_         [14]byte
	}{cmd: unix.ETHTOOL_GSET}
	if !ethtool(fd, name, unsafe.Pointer(&settings)) {
		return 0
	}
	speed := uint32(settings.speedHigh)<<16 | uint32(settings.speedLow)
	if speed == math.MaxUint16 || speed > math.MaxInt32 { // the two spellings of SPEED_UNKNOWN
		return 0
	}
	return int(speed)
}

// ethtool passes a command to an interface's driver, and reports whether it has succeeded.
func ethtool(fd int, name string, command unsafe.Pointer) bool {
	var request struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [24 - unsafe.Sizeof(uintptr(0))]byte // a union of 24 bytes on 64 bits, 16 on 32
	}
	copy(request.name[:unix.IFNAMSIZ-1], name)
	request.data = command
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
	runtime.KeepAlive(command)
	return errno == 0
}

func (p *socketPort) resizeSendBuffer(bytes int) {
	p.ctl.Lock()
	defer p.ctl.Unlock()
	if p.control < 0 || p.cfg.SndBufBytes == bytes {
		return
	}
	p.cfg.SndBufBytes = bytes
	for _, fd := range []int{p.aoeFD, p.control} {
		p.cfg.growBuffer(fd, unix.SO_SNDBUFFORCE, unix.SO_SNDBUF, bytes)
	}
}
