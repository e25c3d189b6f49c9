package guest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"clade/integration/manual"
)

// TestTheManualBootsWithNVMeCLI: LVM survives a reboot, although the cluster starts late.
func TestTheManualBootsWithNVMeCLI(t *testing.T) {
	if !*debian {
		t.Skip("takes five minutes: -guest.debian")
	}
	i := newDefaultNVMeLab(t, 1).install("nvme-cli")
	i.on()
	i.sh(fmt.Sprintf("printf '\\tup %s\\n' >> /etc/network/interfaces; %[1]s", nvmeNetwork))
	i.attachGuest(i.sh("cat /etc/nvme/hostnqn"), nvmeNoAuth)
	recipe := manual.Page(t, "docs/reference/nvme.md").Section("Boot and shutdown with nvme-cli").
		With("10.0.1.11", "10.78.0.1", "10.0.1.12", "10.78.0.2", "10.0.1.13", "10.78.0.3")
	i.sh(recipe.Script("systemctl enable"))
	const connected = "[ $(cat /sys/class/nvme/*/state | grep -c live) = 3 ] && ls /dev/disk/by-id/nvme-Clade_*"
	i.eventually(5*time.Minute, connected)
	i.sh("vgcreate vg /dev/nvme?n1; lvcreate -L 32M -n db vg; mkfs.ext4 -q /dev/vg/db\n" +
		recipe.Script("/etc/fstab") + "\necho unsynced > /srv/file")
	i.offWithoutWaiting()
	i.shelf(false)
	i.on()
	i.shelf(true)
	i.eventually(5*time.Minute, "grep unsynced /srv/file && "+connected)
}

// offWithoutWaiting shuts down, and checks that the volumes were disconnected before the network.
func (i *installed) offWithoutWaiting() {
	i.t.Helper()
	// This runs just before the network stops.
	i.sh(`systemd-run --unit paths -p RemainAfterExit=yes -p After=networking.service -p Before=network.target \
		-p 'ExecStop=/bin/sh -c "ls /sys/class/nvme | wc -l | sed s/^/paths=/ > /dev/console"' true`)
	path := i.m.ConsolePath()
	began := time.Now()
	i.off()
	i.t.Logf("off after %.0f s", time.Since(began).Seconds())
	console, err := os.ReadFile(path)
	must(i.t, err)
	if text := string(console); !strings.Contains(text, "paths=0") || strings.Contains(text, "I/O error") {
		i.t.Errorf("the volumes were not disconnected cleanly before the network stopped:\n%s", text)
	}
}
