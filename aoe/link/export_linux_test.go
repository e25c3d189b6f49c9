package link

import (
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
)

// WithoutTCX makes ports attach their program as on kernels before 6.6, until restore is called.
func WithoutTCX() (restore func()) {
	attachTCX = func(link.TCXOptions) (link.Link, error) { return nil, ebpf.ErrNotSupported }
	return func() { attachTCX = link.AttachTCX }
}

// OpenRawLossless is OpenRaw for tests that expect every frame. On a busy machine, OpenRaw
// discards the frames that arrive while its reader waits for a CPU.
func OpenRawLossless(cfg Config) (Port, error) { return openRaw(cfg, time.Hour) }

// OnFrame makes the reader of a portable port call do after it has queued a frame.
func OnFrame(port Port, do func()) { port.(*rawPort).watch(do) }

// HangDriver blocks a port of Open as a call does that waits for the driver.
func HangDriver(p Port) (release func()) {
	p.(*socketPort).ctl.Lock()
	return p.(*socketPort).ctl.Unlock
}
