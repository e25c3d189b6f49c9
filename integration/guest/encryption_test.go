package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/manual"
)

// TestTheManualEncrypts puts LUKS on a volume that is connected through WireGuard. Both survive a
// failover, and a reboot after which the cluster starts late.
func TestTheManualEncrypts(t *testing.T) {
	if !*debian {
		t.Skip("takes five minutes: -guest.debian")
	}
	page := manual.Page(t, "docs/hosts/encryption.md")
	i := newDefaultNVMeLab(t, 1).install("cryptsetup", "wireguard-tools", "wireguard-go", "nftables")
	i.on()
	i.sh(fmt.Sprintf("printf '\\tup %s\\n' >> /etc/network/interfaces; %[1]s", nvmeNetwork))
	i.connectThroughWireGuard(page.Section("NVMe/TCP through WireGuard"))
	const connected = "[ $(cat /sys/class/nvme/*/state | grep -c live) = 3 ] && ls /dev/clade/db"
	i.eventually(5*time.Minute, connected)
	i.sh(page.Section("LUKS through crypttab").Script("crypttab") + "\nfindmnt /srv; fstrim /srv")

	owner := i.owner()
	must(t, i.lab.Do(lab.FaultKillAll, owner))
	i.sh("yes for-the-host-only | head -n 9999 > /srv/file && sync /srv/file")
	must(t, i.lab.Do(lab.FaultRestart, owner))
	i.healthy()
	i.sh("echo unsynced >> /srv/file")
	i.offWithoutWaiting()
	i.shelf(false)
	i.on()
	i.shelf(true)
	i.eventually(5*time.Minute, "findmnt /srv && "+connected)
	i.sh("grep unsynced /srv/file && [ $(grep -c for-the-host-only /srv/file) = 9999 ]")
	for word, want := range map[string]bool{"aes-xts-plain64": true, "for-the-host-only": false} {
		files, err := output(t.Context(), "", "sh", "-c", `grep -rlsF "$0" "$1" || true`, word, i.lab.Spec.Dir)
		if must(t, err); (files != "") != want {
			t.Errorf("the nodes store %s in: %q", word, files)
		}
	}
}

func (i *installed) connectThroughWireGuard(recipe manual.Text) {
	const hostIP = "10.9.0.13"
	create := func(ip string) string { return recipe.With("10.9.0.11", ip).Script("[Interface]") }
	peer := func(key, endpoint, ip string) string {
		return recipe.With("PEER_KEY", key, "10.0.2.13", endpoint, hostIP, ip).Script("[Peer]")
	}
	hostKey := i.sh(create(hostIP))
	for n, at := range i.lab.NVMeAddrs() {
		node, ip := i.lab.Nodes[n].Name, fmt.Sprint("10.9.0.", 1+n)
		i.sh(peer(i.onNode(node, create(ip)), at.Addr().String(), ip))
		// A lab's node has no systemd. Without the driver, wireguard-go inherits the output.
		i.onNode(node, peer(hostKey, "10.79.0.10", hostIP)+"\nwg-quick up clade >/run/log 2>&1 || ! cat /run/log >&2")
		i.t.Cleanup(func() { i.onNode(node, "ip link delete clade") })
		i.reconfigure(node, at.String(), ip+":4420")
	}
	i.sh(recipe.Script("systemctl"))
	i.sh("mkdir -p /etc/nvme; echo " + nvmeHostNQN + " > /etc/nvme/hostnqn")
	i.attachGuest(nvmeHostNQN, "--no-auth "+recipe.Script("--from"))
	i.sh(recipe.With("10.9.0.11", "10.9.0.1").Script("host connect"))

	// Only the firewall keeps a node's neighbor away from the tunnel's address.
	const dial = "timeout 5 bash -c ': < /dev/tcp/10.9.0.1/4420'"
	i.onNode("n2", "ip route add 10.9.0.1 via 10.78.0.1; ! "+dial)
	i.onNode("n1", "nft flush table clade")
	i.onNode("n2", dial)
}

// onNode runs a script with the guest's programs, in the network of one of the lab's nodes.
func (i *installed) onNode(node, script string) string {
	i.t.Helper()
	config := filepath.Join(i.dir, node+".wireguard")
	must(i.t, os.MkdirAll(config, 0o700))
	space := "clade-" + i.lab.Spec.Name + "-" + node
	out, err := output(context.WithoutCancel(i.t.Context()), "", "ip", "netns", "exec", space,
		"sh", "-ec", `mount -o loop,ro,noload "$0" /mnt; mount --bind "$1" /mnt/etc/wireguard
for dir in dev proc sys; do mount --bind /$dir /mnt/$dir; done
mount -t tmpfs tmpfs /mnt/run
exec chroot /mnt sh -ec "$2"`, i.system.Disk, config, script)
	must(i.t, err)
	return strings.TrimSpace(out)
}
