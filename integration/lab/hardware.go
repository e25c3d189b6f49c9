package lab

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/spf13/pflag"
	"github.com/vishvananda/netlink"

	"clade/cluster/local/config"
	"clade/integration/lab/outside"
)

// Hardware makes a lab resemble a real installation, together with Spec.Disks and Spec.DiskBytes.
type Hardware struct {
	// NotStrict gives a lab in a virtual machine the default of physical nodes. That is safe,
	// because its nodes share one clock.
	NotStrict bool `json:"not_strict,omitempty"`

	// HardDisks gives all disks the timing of a hard disk.
	HardDisks bool `json:"hard_disks,omitempty"`
	// DiskIOPS and DiskRate, in bytes a second, cap each disk; 0: no cap.
	DiskIOPS int64  `json:"disk_iops,omitempty"`
	DiskRate uint64 `json:"disk_bytes_per_second,omitempty"`
	// CloudDisks lets Lab.CapDisks work although the disks begin without caps.
	CloudDisks bool `json:"cloud_disks,omitempty"`
	// LinkRate limits each link of both networks, in each direction; 0: no limit.
	LinkRate BitRate `json:"link_bits_per_second,omitempty"`
	// LinkQueueBytes is the queue at each end of a link with a rate; default: 1000 full frames.
	LinkQueueBytes uint64 `json:"link_queue_bytes,omitempty"`
	// SmallFS is the size of a file system in memory for the last storage node's files; 0: none.
	SmallFS int64 `json:"small_fs"`
	// Privileged leaves the nodes all capabilities. By default they have those of the packaged
	// unit, and the socket buffers of Debian 12.
	Privileged bool `json:"privileged,omitempty"`
	// Loop makes the core loops behave as on a machine with more cores.
	Loop outside.Loop `json:"loop,omitzero"`
	// CacheBytes is cache.total of each node; 0: the default.
	CacheBytes int64 `json:"-"`
	// ExtentBytes is the volumes' extent size; 0: the default. With small extents, small volumes
	// span as many disks as large ones do on real hardware.
	ExtentBytes uint64 `json:"-"`
}

// largeDiskBytes is the size from which disks are loop devices. A node would fill the journal of a
// plain file when it formats it, and warn that the file system cannot hold the rest.
const largeDiskBytes = 1e12

// HardwareFlags adds the flags that all commands share that create labs.
func (s *Spec) HardwareFlags(f *pflag.FlagSet) {
	f.IntVar(&s.Disks, "disks", 1, "disks per node")
	f.Var((*sizeFlag)(&s.DiskBytes), "disk-size",
		"size of each sparse disk; from 1TB on it is a loop device (default: enough for the volumes)")
	f.BoolVar(&s.HardDisks, "hard-disks", false, "disks have the seek time and throughput of a hard disk")
	f.Int64Var(&s.DiskIOPS, "disk-iops", 0, "cap on each disk's requests a second, as in a cloud (default: none)")
	f.Var((*sizeFlag)(&s.DiskRate), "disk-rate", "cap on each disk's bytes a second, as in 125MB (default: none)")
	f.Var(&s.LinkRate, "link-rate", "rate of every SAN and cluster link, as in 1Gbit (default: unlimited)")
	f.Var((*sizeFlag)(&s.LinkQueueBytes), "link-queue",
		"queue at each end of a link with --link-rate (default: 1000 full frames)")
	f.BoolVar(&s.Privileged, "privileged", false,
		"nodes keep all capabilities (default: those of the packaged unit, and Debian 12's socket buffers)")
}

// WithHardwareOf returns s with the choices that HardwareFlags has stored in another Spec.
func (s Spec) WithHardwareOf(chosen Spec) Spec {
	chosen.Loop, chosen.CacheBytes = s.Loop, s.CacheBytes // no flag chooses them
	chosen.CloudDisks, chosen.ExtentBytes = s.CloudDisks, cmp.Or(chosen.ExtentBytes, s.ExtentBytes)
	s.Hardware = chosen.Hardware
	s.DiskBytes = cmp.Or(chosen.DiskBytes, s.DiskBytes)
	if chosen.Disks != 1 {
		s.Disks = cmp.Or(chosen.Disks, s.Disks)
	}
	return s
}

// HardwareArgs returns the flags that choose the hardware of s, each with a leading space.
func (s Spec) HardwareArgs() (args string) {
	var bound Spec
	var flags pflag.FlagSet
	bound.HardwareFlags(&flags)
	bound = bound.WithHardwareOf(s)
	flags.VisitAll(func(f *pflag.Flag) {
		switch value := f.Value.String(); value {
		case f.DefValue:
		case f.NoOptDefVal:
			args += " --" + f.Name
		default:
			args += " --" + f.Name + " " + value
		}
	})
	return args
}

func (h Hardware) checkLinks() error {
	switch {
	case h.LinkRate != 0 && (h.LinkRate < 10e6 || h.LinkRate > 400e9):
		return fmt.Errorf("--link-rate %s: choose 10Mbit to 400Gbit", &h.LinkRate)
	case h.LinkQueueBytes == 0:
	case h.LinkRate == 0:
		return errors.New("--link-queue needs --link-rate")
	case h.LinkQueueBytes < linkBurstBytes || h.LinkQueueBytes > gib:
		return fmt.Errorf("--link-queue %s: choose 128KiB to 1GiB", config.ByteSize(h.LinkQueueBytes))
	}
	return nil
}

// linkBurstBytes exceeds the largest frame, and the largest packet of TCP segmentation offload.
const linkBurstBytes = 128 << 10

// limitLink gives one end of a link its rate and its queue.
func (h Hardware) limitLink(s *space, link netlink.Link) error {
	if h.LinkRate == 0 {
		return nil
	}
	rate := uint64(h.LinkRate) / 8
	queue := cmp.Or(h.LinkQueueBytes, 1000*uint64(link.Attrs().MTU))
	return s.tokenBucket(link, rate, uint32(max(linkBurstBytes, rate/1000)), uint32(queue))
}

// limitCable is limitLink for both ends of a cable.
func (h Hardware) limitCable(near *space, port string, far *space, nic string) error {
	return errors.Join(oneCable(near.name, port, h.limitLink), oneCable(far.name, nic, h.limitLink))
}

// tokenBucket limits what an interface sends. All amounts are bytes.
func (s *space) tokenBucket(link netlink.Link, perSecond uint64, burst, queue uint32) error {
	return s.handle.QdiscReplace(&netlink.Tbf{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Handle: netlink.MakeHandle(1, 0),
			Parent: netlink.HANDLE_ROOT},
		Rate: perSecond, Limit: queue, Buffer: netlink.Xmittime(perSecond, burst),
	})
}

// BitRate is the rate of a link in bits per second.
type BitRate uint64

var bitRateForm = regexp.MustCompile(`^([0-9.]+ ?[kKmMgG])((?i:bits?(/s)?)|bps|b/s)?$`)

// Set implements pflag.Value.
func (r *BitRate) Set(text string) error {
	if m := bitRateForm.FindStringSubmatch(text); m != nil {
		if bits, err := config.ParseSize(m[1] + "B"); err == nil && bits > 0 {
			*r = BitRate(bits)
			return nil
		}
	}
	return errors.New("write bits per second with a unit, as in 100Mbit or 1Gbit")
}

// Type implements pflag.Value.
func (*BitRate) Type() string { return "rate" }

func (r *BitRate) String() string {
	if *r == 0 {
		return ""
	}
	return strconv.FormatFloat(float64(*r)/1e6, 'f', -1, 64) + "Mbit"
}

// sizeFlag is a number of bytes whose default is chosen later.
type sizeFlag uint64

func (b *sizeFlag) Set(text string) error {
	bytes, err := config.ParseSize(text)
	if err == nil && bytes == 0 {
		return errors.New("write a size above 0, as in 10GiB")
	}
	*b = sizeFlag(bytes)
	return err
}

func (*sizeFlag) Type() string { return "size" }

func (b *sizeFlag) String() string {
	if *b == 0 {
		return ""
	}
	return config.ByteSize(*b).String()
}
