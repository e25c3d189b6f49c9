package drives

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/integration/wait"
	"clade/membership"
)

// fakeSystem builds a tree. A value that begins with "-> " makes a symbolic link.
func fakeSystem(t *testing.T, files map[string]string) System {
	t.Helper()
	s := System(t.TempDir())
	for name, text := range files {
		err := os.MkdirAll(filepath.Dir(s.path(name)), 0o755)
		if to, isLink := strings.CutPrefix(text, "-> "); isLink && err == nil {
			err = os.Symlink(to, s.path(name))
		} else if err == nil {
			err = os.WriteFile(s.path(name), []byte(text), 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestDrivesAreIdentified(t *testing.T) {
	ata := (&aoe.Identity{Model: "WDC WD40EFRX-68N32N0", Serial: "WD-123"}).AppendIdentify(make([]byte, 60))
	s := fakeSystem(t, map[string]string{
		"sys/block/sda/device/model":      "WDC WD40EFRX-68N\n",
		"sys/block/sda/device/vpd_pg89":   string(ata),
		"sys/block/sda/sda1/partition":    "1\n",
		"sys/block/sdb/device/model":      "ST8000NM0075    \n",
		"sys/block/sdb/device/vpd_pg80":   "\x00\x80\x00\x0a  ZA1\x1b[2J\x00",
		"sys/block/sdc/size":              "8\n",
		"sys/block/nvme0n1/device/model":  "Samsung SSD 980\n",
		"sys/block/nvme0n1/device/serial": "S64A  \n",
		"sys/block/dm-0/slaves/sda1":      "-> ../../sda/sda1",
		"sys/block/dm-1/dm/uuid":          "mpath-36\n",
		"sys/block/dm-1/slaves/sdb":       "-> ../../sdb",
		"sys/block/dm-1/slaves/sdc":       "-> ../../sdc",
		"sys/block/md0/slaves/sdb":        "-> ../../sdb",
		"sys/block/md0/slaves/sdc":        "-> ../../sdc",
		"dev/disk/by-id/ata-WDC":          "-> ../../sda",
		"dev/disk/by-id/ata-WDC-part1":    "-> ../../sda1",
		"dev/disk/by-id/nvme-eui.01":      "-> ../../nvme0n1",
		"dev/disk/by-id/nvme-s980":        "-> ../../nvme0n1",
		"dev/disk/by-id/wwn-0x5":          "-> ../../sdb",
	})
	wdc := membership.Hardware{Model: "WDC WD40EFRX-68N32N0", Serial: "WD-123", StablePath: "/dev/disk/by-id/ata-WDC"}
	for device, want := range map[string]membership.Hardware{
		"sda": wdc, "sda/sda1": wdc, "dm-0": wdc,
		"dm-1":    {Model: "ST8000NM0075", Serial: "ZA1?[2J", StablePath: "/dev/disk/by-id/wwn-0x5"},
		"nvme0n1": {Model: "Samsung SSD 980", Serial: "S64A", StablePath: "/dev/disk/by-id/nvme-s980"},
		"sdc":     {},
	} {
		if got := s.Identify(s.below(s.path("sys/block", device))); got != want {
			t.Errorf("%s: %+v, want %+v", device, got, want)
		}
	}
	if drive := s.below(s.path("sys/block/md0")); drive != "" {
		t.Errorf("a RAID of two drives is taken for %s", drive)
	}
}

func TestSmartctlOutputIsUnderstood(t *testing.T) {
	passed := func(more string) string { return `{"smart_status": {"passed": true}` + more + `}` }
	ata := func(fields string) string { return `, "ata_smart_attributes": {"table": [{` + fields + `}]}` }
	const warning = `{"smart_status": {"passed": false}, "nvme_smart_health_information_log": {"critical_warning": `
	for _, c := range [][2]string{
		{passed(ata(`"id": 230, "name": "Media_Wearout_Indicator", "value": 1`)), "passed 1"},
		{passed(ata(`"id": 233, "name": "Media_Wearout_Indicator", "value": 1`)), "passed 99"},
		{passed(ata(`"name": "SSD_Life_Left", "value": 100, "raw": {"value": 74}`)), "passed 26"},
		{passed(ata(`"name": "SSD_Life_Left", "value": 100, "raw": {"value": 0}`)), "passed 0"},
		{passed(ata(`"name": "SSD_Life_Left", "value": 50`) + `, "ata_device_statistics": {"pages": [{"table": [
			{"name": "Percentage Used Endurance Indicator", "value": 3}]}]}`), "passed 3"},
		{warning + "2}}", "passed hot"},
		{warning + "6}}", "failing hot"},
		{passed(ata(`"name": "Current_Pending_Sector", "raw": {"value": 2000}`)), "passed map[pending_sectors:2000]"},
		{passed(`, "scsi_grown_defect_list": 5`), "passed map[grown_defects:5]"},
		{passed(`, "nvme_smart_health_information_log": {"media_errors": 9}`), "passed map[media_errors:9]"},
		{passed(""), "passed"},
		{`{"smart_status": {"passed": false}}`, "failing"},
		{passed(`, "nvme_smart_health_information_log": {"percentage_used": 0}`), "passed 0"},
		{passed(`, "scsi_percentage_used_endurance_indicator": 7`), "passed 7"},
		{passed(`, "ata_smart_attributes": {"table": [{"name": "SSD_Life_Left", "value": 88}]}`), "passed 12"},
		{`{"smartctl": {"messages": [{"string": "Permission denied"}]}}`, "unknown Permission"},
		{`{}`, "unknown the drive"},
		{`UNRECOGNIZED OPTION: json`, "unknown smartctl printed"},
	} {
		output, want := c[0], c[1]
		smart, _ := parseSmart([]byte(output))
		got := smart.Health() + " " + smart.Err
		if smart.WearPercent != nil {
			got += strconv.Itoa(*smart.WearPercent)
		}
		if smart.TooHot {
			got += "hot"
		}
		got += fmt.Sprint(smart.Defects)
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", output, got, want)
		}
	}
}

func TestASmartctlThatHangsIsNotWaitedFor(t *testing.T) {
	// The sleep outlives the kill and keeps the output open, like a process stuck in the kernel.
	s := fakeSystem(t, map[string]string{"smartctl": `#!/bin/sh
cd "${0%/*}"
[ -e stuck ] || { setsid sh -c 'echo $$ > pid; mv pid stuck; exec sleep 600' & wait; }
echo '{"serial_number": "ZA1", "smart_status": {"passed": false}}'; exit 8
`})
	c := &Smartctl{Program: s.path("smartctl"), Device: "/dev/sdb", Timeout: time.Hour}
	ctx, cancel := context.WithCancel(t.Context())
	stuck := make(chan int, 1)
	go func() {
		defer cancel() // stands for the timeout, at a known moment
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			raw, _ := os.ReadFile(s.path("stuck"))
			if pid, err := strconv.Atoi(strings.TrimSpace(string(raw))); err == nil {
				stuck <- pid
				return
			}
		}
	}()
	first, _ := c.Read(ctx)
	second, _ := c.Read(t.Context())
	if err := syscall.Kill(<-stuck, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(first.Err, "did not answer") || second.Err != first.Err {
		t.Errorf("while it hangs: %+v, then %+v", first, second)
	}
	wait.Until(t, "smartctl runs", func() bool { return len(c.running) > 0 })
	if smart, hardware := c.Read(t.Context()); !smart.Failing || hardware.Serial != "ZA1" {
		t.Errorf("after it has exited: %+v, %+v", smart, hardware)
	}
	if smart, _ := (&Smartctl{Program: "no-such-smartctl"}).Read(t.Context()); smart != nil {
		t.Errorf("without the program: %+v", smart)
	}
}

func TestOnlyGrowingDefectsAreNew(t *testing.T) {
	var trend DefectTrend
	for _, x := range []struct{ day, pending, want uint64 }{{0, 20, 0}, {1, 20, 0}, {2, 28, 8}, {8, 0, 8}, {10, 0, 0}} {
		now, s := time.Unix(int64(x.day)*86400, 0), &wire.Smart{Defects: map[string]uint64{"pending": x.pending}}
		trend.Add(&wire.Smart{Err: "timeout"}, now)
		if trend.Add(s, now); s.NewDefects != x.want {
			t.Errorf("%+v: %d", x, s.NewDefects)
		}
	}
}

func TestANodeReadsTheReportsOfThePackagedService(t *testing.T) {
	s := fakeSystem(t, map[string]string{"sys/block/sdb/diskseq": "9\n", "run/clade-smart/sdb-8.json": "{}",
		"bin/smartctl": "#!/bin/sh\necho '{\"smart_status\": {\"passed\": false}}'; exit 8"})
	service := exec.Command("../../../cmd/clade/package/clade-smart", s.path("sys/block"), s.path("run/clade-smart"))
	service.Env = []string{"PATH=" + s.path("bin") + ":" + os.Getenv("PATH")}
	if out, err := service.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := &Smartctl{Program: "no-such-smartctl", Report: s.SmartReport("sdb")}
	if smart, _ := c.Read(t.Context()); smart == nil || !smart.Failing {
		t.Errorf("a new report: %+v", smart)
	}
	if err := os.Chtimes(c.Report, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if smart, _ := c.Read(t.Context()); smart != nil {
		t.Errorf("an old report: %+v", smart)
	}
}

func TestAFileOnBtrfsHasADrive(t *testing.T) {
	s := fakeSystem(t, map[string]string{
		"proc/self/mountinfo": "1 0 0:30 / / rw - btrfs /dev/sda1 rw\n" +
			"2 1 0:31 / /two\\040drives rw shared:2 - btrfs /dev/sdb rw\n3 1 0:32 / /tmp rw - tmpfs none rw\n",
		"sys/block/sda/sda1/partition":   "1",
		"sys/block/sda/queue/rotational": "1",
		"sys/block/sdb/queue/rotational": "0",
		"sys/block/sdc/queue/rotational": "1",
		"sys/fs/btrfs/a/devices/sda1":    "-> ../../../../block/sda/sda1",
		"sys/fs/btrfs/b/devices/sdb":     "-> ../../../../block/sdb",
		"sys/fs/btrfs/b/devices/sdc":     "-> ../../../../block/sdc",
		"tmp2/disk":                      "", "two drives/disk": "", "tmp/disk": "",
	})
	for dir, want := range map[string]string{"tmp2": "sda hdd", "two drives": " hdd", "tmp": " ssd"} {
		drive, _ := s.Holding(s.path(dir, "disk"))
		if got := drive + " " + string(s.Classify(s.path(dir, "disk")).Class); got != want {
			t.Errorf("%s: %q, want %q", dir, got, want)
		}
	}
}
