package drivers

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
)

// Nanoseconds, for the constants of the drivers.
const (
	millisecond = int64(1_000_000)
	second      = 1000 * millisecond
)

// TickNs is how often Tick wants to be called: no driver here looks at its timers more often.
const TickNs = millisecond

// Why a driver gives a request back undone.
var (
	ErrTimeout = errors.New("the driver gave up waiting")
	ErrRefused = errors.New("the target refused it")
	ErrATA     = errors.New("the disk reported an error")
)

// Config says where a driver runs and which volume its user wants.
type Config struct {
	MAC   aoe.MAC // source of its frames
	MTUs  []int   // of each network card, without the Ethernet header
	Shelf uint16
	Slot  uint8
}

// Frame is a frame to be sent by one of the host's network cards.
type Frame struct {
	Port int
	Data []byte
}

// Request is what a file system asks of the driver. It is the driver's from Submit until Take gives it back.
type Request struct {
	Write bool
	LBA   uint64
	Data  []byte // whole sectors: to write, or to be filled
	Err   error  // nil: the driver reported success, rightly or not

	left int // pieces that are not done
}

func (r *Request) sectors() int { return len(r.Data) / aoe.SectorBytes }

// Driver is an initiator that uses one volume. One goroutine uses it.
type Driver interface {
	// Receive takes a frame that a network card has let through: to the host's own address or to all.
	Receive(nowNs int64, port int, frame []byte)
	// Tick lets time pass; it is called every TickNs.
	Tick(nowNs int64)
	// Submit starts a request within Sectors.
	Submit(nowNs int64, r *Request)
	// Sectors is the size of the volume that the host's users see, 0 while there is none.
	Sectors() uint64
	// Take returns the frames to be sent and the requests that are done, since the last call.
	Take() ([]Frame, []*Request)
}

// Kind is one of the drivers.
type Kind struct {
	Name   string // as typed: winaoe
	Title  string
	Source string // what it was modelled on
	// SectorsMax is the most that one request may have. 0: any number. More than that the driver gets wrong with every target.
	SectorsMax int
	// SlotMax is the last slot whose volumes it sees.
	SlotMax uint8
	// MTUMax is the largest MTU that its network cards may have. 0: any. With a larger one the driver loses data with every target.
	MTUMax int
	// Note says what the driver gets wrong with every target.
	Note string
	New  func(Config) Driver
}

// All returns the drivers, in the order of their names.
func All() []Kind {
	return []Kind{
		{Name: "9front", Title: "9front devaoe", Source: "9front/9front 0124d865, sys/src/9/port/devaoe.c", SlotMax: 254, MTUMax: 1500,
			Note: "after 0.3 s or more without an answer at MTU 9000 it writes parts of requests to the wrong place", New: func(c Config) Driver { return newPlan9(c, 45*second) }},
		{Name: "illumos", Title: "illumos aoeblk", Source: "Nexenta/illumos-nexenta 3f061ca1, usr/src/uts/common/io/aoe", SlotMax: 9,
			Note: "sends a lost frame again after 7.5 to 24 s", New: newIllumos},
		{Name: "ipxe", Title: "iPXE", Source: "ipxe/ipxe 034ef2bd, src/net/aoe.c", SlotMax: 254, New: newIPXE},
		{Name: "linux", Title: "Linux aoe", Source: "torvalds/linux v6.19, drivers/block/aoe", SlotMax: 254, New: newLinux},
		{Name: "macos", Title: "macOS AoE (Coraid, 2009)", Source: "AoEService.cpp, AoEController.cpp of 2009", SlotMax: 254, New: newMacOS},
		{Name: "openbsd", Title: "OpenBSD softraid AoE", Source: "OpenBSD softraid_aoe.c 1.4 to 1.20", SectorsMax: 2, SlotMax: 254,
			Note: "no release reads more than two sectors per request, and later ones refuse all I/O", New: newOpenBSD},
		{Name: "plan9", Title: "Plan 9 devaoe", Source: "Harvey-OS/harvey 3614ae8b, sys/src/9/port/devaoe.c", SlotMax: 254, MTUMax: 1500,
			Note: "as 9front", New: func(c Config) Driver { return newPlan9(c, 240*second) }},
		{Name: "winaoe", Title: "WinAoE", Source: "redddcyclone/winaoe 7a7308f0, src/aoe.c", SlotMax: 254,
			Note: "takes every answer for success, whatever it says", New: func(c Config) Driver { return newWinAoE(c, true) }},
		{Name: "winvblock", Title: "WinVBlock", Source: "Sha0/winvblock 0043604a, src/aoe/driver.c", SlotMax: 254,
			Note: "as WinAoE", New: func(c Config) Driver { return newWinAoE(c, false) }},
	}
}

// Choose returns the drivers with the given names, each once; "all" stands for every one.
func Choose(names []string) ([]Kind, error) {
	all := All()
	if len(names) == 0 || slices.Contains(names, "all") {
		return all, nil
	}
	var out []Kind
	for _, name := range names {
		i := slices.IndexFunc(all, func(k Kind) bool { return strings.EqualFold(k.Name, strings.TrimSpace(name)) })
		if i < 0 {
			known := make([]string, len(all))
			for j, k := range all {
				known[j] = k.Name
			}
			return nil, fmt.Errorf("no client %q: there are all, %s", name, strings.Join(known, ", "))
		}
		if !slices.ContainsFunc(out, func(k Kind) bool { return k.Name == all[i].Name }) {
			out = append(out, all[i])
		}
	}
	return out, nil
}
