package drives

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/membership"
)

func TestClassesAreDetected(t *testing.T) {
	files := map[string]string{
		"sys/block/sda/sda1/partition": "1\n",
		"sys/block/dm-0/slaves/sda1":   "-> ../../sda/sda1", // LUKS
		"sys/block/dm-1/slaves/dm-0":   "-> ../../dm-0",     // LVM on it
		"sys/block/dm-2/slaves/sdb":    "-> ../../sdb",
		"sys/block/dm-2/slaves/vda":    "-> ../../vda",
		"sys/block/dm-3/slaves/dm-3":   "-> ../../dm-3",
		"sys/block/md0/slaves/nvme0n1": "-> ../../nvme0n1",
		"sys/block/md0/slaves/sdb":     "-> ../../sdb",
		"sys/block/md1/slaves/nvme0n1": "-> ../../nvme0n1",
		"sys/block/md1/slaves/sda":     "-> ../../sda",

		"sys/block/dm-1/queue/rotational":   "0\n",
		"sys/block/md0/queue/rotational":    "1\n",
		"sys/block/loop0/loop/backing_file": "/file\n",
		"file":                              "",
	}
	for drive, facts := range map[string]string{
		"sda": "ATA     |WDC WD40EFRX-68N|1", "sdb": "ATA     |Samsung SSD 870 |0", "sdc": "SEAGATE |ST8000NM0075|1",
		"sdd": "QEMU    |QEMU HARDDISK   |1", "sde": "ATA     |QEMU HARDDISK   |1", "sdf": "VMware  |Virtual disk|1",
		"sdg": "DELL    |PERC H730P Mini |1", "sdh": "HP      |LOGICAL VOLUME  |1", "sdi": "AVAGO   |MR9361-8i|1",
		"sdj": "ATA|Old|", "nvme0n1": "|Samsung SSD 980|0", "vda": "0x1af4||1", "xvda": "||0", "rbd0": "||1",
	} {
		for i, value := range strings.Split(facts, "|") {
			files["sys/block/"+drive+[]string{"/device/vendor", "/device/model", "/queue/rotational"}[i]] = value + "\n"
		}
	}
	s := fakeSystem(t, files)
	hdd, ssd := membership.Detection{Class: membership.ClassHDD}, membership.Detection{Class: membership.ClassSSD}
	for want, devices := range map[membership.Detection]string{
		hdd:   "sda sda/sda1 dm-0 dm-1 md1 sdc",
		ssd:   "sdb nvme0n1 md0",
		guess: "sdd sde sdf sdg sdh sdi sdj vda xvda rbd0 dm-2 dm-3 loop0 missing",
	} {
		for device := range strings.FieldsSeq(devices) {
			if got := s.classify(s.path("sys/block", device), layersMax); got != want {
				t.Errorf("%s: %+v, want %+v", device, got, want)
			}
		}
	}

	// Put the file system of the test on the hard disk's partition.
	link, _ := s.deviceOf(s.path("file"))
	err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink("../../block/sda/sda1", link))
	if err != nil {
		t.Fatal(err)
	}
	file, loop := s.Classify(s.path("file")), s.classify(s.path("sys/block/loop0"), layersMax)
	if file != hdd || loop != hdd {
		t.Errorf("a file on a hard disk: %+v; its loop device: %+v", file, loop)
	}
}
