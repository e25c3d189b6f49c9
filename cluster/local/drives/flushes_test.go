package drives

import (
	"strings"
	"testing"
)

func TestWhichDisksProbablyIgnoreFlushes(t *testing.T) {
	const through, back, usb = "write through\n", "write back\n", "devices/pci0/usb2/2-1/block/"
	s := fakeSystem(t, map[string]string{
		"sys/block/sda/queue/write_cache":                   back,
		"sys/block/sdb/queue/write_cache":                   through, // its cache is off, or protected
		"sys/block/sdb/device/scsi_disk/1:0:0:0/cache_type": through,
		"sys/block/sdc/queue/write_cache":                   through,
		"sys/block/sdc/device/scsi_disk/2:0:0:0/cache_type": back,
		"sys/block/sdd":                        "-> ../" + usb + "sdd",
		"sys/" + usb + "sdd/queue/write_cache": through,
		"sys/" + usb + "sdd/sdd1/partition":    "1\n",
		"sys/block/sde":                        "-> ../" + usb + "sde",
		"sys/" + usb + "sde/queue/write_cache": back,
		"sys/block/nvme0n1/queue/write_cache":  through,
		"sys/block/nvme0n1/queue/fua":          "0\n",
		"sys/block/nvme1n1/queue/write_cache":  through,
		"sys/block/nvme1n1/queue/fua":          "1\n",
		"sys/block/loop0/queue/write_cache":    through,
		"sys/block/loop0/loop/backing_file":    "/file\n",
		"sys/block/dm-0/queue/write_cache":     through,
		"sys/block/dm-0/slaves/sdb":            "-> ../../sdb",
		"sys/block/dm-0/slaves/sdd1":           "-> ../../sdd/sdd1",
		"sys/block/dm-1/slaves/dm-1":           "-> ../../dm-1",
	})
	for want, devices := range map[string]string{
		"":           "sda sdb sde nvme0n1 dm-1 missing",
		"was set to": "sdc nvme1n1 loop0",
		"USB bridge": "sdd sdd/sdd1 dm-0",
	} {
		for device := range strings.FieldsSeq(devices) {
			got := s.flushDoubt(s.path("sys/block", device), layersMax)
			if !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: %q, want %q", device, got, want)
			}
		}
	}
}
