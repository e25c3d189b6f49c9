package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// TestDrivesAreIdentified runs a node on QEMU's ATA and NVMe disks, with the real smartctl.
func TestDrivesAreIdentified(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 16 << 20, Slots: 1})
	var qemu []string
	for name, device := range map[string]string{
		"ata":   "ide-hd,serial=ATA-1,model=A model with a long name",
		"nvme":  "nvme,serial=NVME-1,smart_critical_warning=4", // reliability is degraded
		"blank": "nvme,serial=NVME-2",
	} {
		file := filepath.Join(s.dir, name)
		must(t, os.WriteFile(file, nil, 0o600))
		must(t, os.Truncate(file, 128<<20))
		qemu = append(qemu, "-drive", "if=none,format=raw,id="+name+",file="+file, "-device", device+",drive="+name)
	}
	m, err := Boot(within(t, 10*time.Minute), Spec{Image: imageWith(t, Features{SMART: true, Kernel: Linux612}),
		Drive: built(t), Dir: s.dir, Name: "drives", Space: s.lab.SANNamespace(),
		Nics: []Nic{{s.lab.SANBridge(0), 9000}}, MiB: 1024, QEMU: qemu})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	out, err := m.Run(within(t, 5*time.Minute), `
		ip link set lo up; ip link set eth0 up mtu 9000; cp /dev/vda /bin/clade; chmod +x /bin/clade
		until [ -b /dev/sda ] && [ -b /dev/nvme0n1 ] && [ -b /dev/nvme1n1 ]; do sleep 1; done
		nvme=$(grep -l NVME-1 /sys/block/nvme*/device/serial | cut -d/ -f4); export CLADE_DIR=/node
		clade init --node g --shelf 9 --advertise 127.0.0.1:7770 --san eth0 --disk /dev/sda --disk /dev/$nvme
		clade serve > /tmp/log 2>&1 < /dev/null &
		until clade disk list > /tmp/list && grep -q passed /tmp/list && grep -q failing /tmp/list; do sleep 2; done
		cat /tmp/list; clade disk show 2; clade disk candidates; clade status || true`)
	t.Log(out)
	must(t, err)
	must(t, lab.CheckLog([]byte(out))) // status shows violations
	out = strings.Join(strings.Fields(out), " ")
	for _, want := range []string{"A model with a long name ATA-1", "QEMU NVMe Ctrl NVME-1", "failing, 0% worn",
		"128 MiB QEMU NVMe Ctrl NVME-2", "serial number NVME-1) predicts its own failure"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
