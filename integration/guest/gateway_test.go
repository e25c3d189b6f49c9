package guest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"clade/integration/lab"
	"clade/integration/wait"
)

const (
	nfsAddress  = "10.79.0.21"
	iscsiTarget = "iqn.2026-01.com.example:clade"
	setTPG      = "tpg=/iscsi/" + iscsiTarget + "/tpg1\n"

	onLUN           = " --devices /dev/sda" // the second initiator sees the same LUN
	awaitClientsLVM = "until vgs" + onLUN + " client; do sleep 5; done"

	awaitGateways = "until crm_mon -1 | grep 'Online: . gw1 gw2'; do sleep 5; done\n"
	// Stickiness keeps the services where they are, so any failure is unexpected.
	expectNoFailures = "crm_resource --wait; crm_mon -1r | tee /run/status\n! grep -E 'Failed|Stopped' /run/status"
)

// slowGateways extends the timeouts, because an emulated guest may pause for seconds. It also
// starts the services that the installation of their packages would have started.
var slowGateways = strings.NewReplacer(
	"watchdog-timeout = 10", "watchdog-timeout = 30",
	" --corosync_conf", " totem token=10000 --corosync_conf",
	"pcs property set", strings.ReplaceAll(slowGuests, "\n", "; ")+"; pcs property set",
	"via=reservation", "via=reservation power_timeout=120",
	"reset_wait=20", "reset_wait=30",
	"--group", "op start timeout=300 op stop timeout=300 op monitor interval=120 timeout=300 --group",
	"replacement_timeout -v 180", "replacement_timeout -v 600",
	"apt install targetcli-fb", "systemctl enable --now rtslib-fb-targetctl",
	"apt install nfs-kernel-server", "systemctl enable --now nfs-server")

func (g *gatewaySite) follow(page, words string, hosts ...*sharedHost) {
	g.t.Helper()
	g.each(setTPG+slowGateways.Replace(g.step(page, words)), hosts...)
}

func TestTheGuidesToGateways(t *testing.T) {
	g := newGatewaySite(newSharedSite(t, ""), "gw1", "gw2", "client")
	gw1, gw2 := g.gateways[0], g.gateways[1]
	g.setUpPair()
	g.addVolumes("lun0", "files")
	g.each("crm_standby --node gw2 --update on", gw1) // so that each fault hits both services
	g.setUpISCSI()
	g.setUpNFS()
	g.each("crm_standby --node gw2 --delete", gw1)
	g.connectClient("ChangeThisSecret")
	g.startWriters()

	owner := g.killOwner("lun0")
	g.awaitWrites("a Clade node died")
	must(t, g.lab.Do(lab.FaultRestart, owner))
	g.clade("status --wait --nodes 3 --timeout 5m")

	g.each(g.step("gateways", "node standby")+"; crm_resource --wait\n"+g.step("gateways", "node unstandby"), gw1)
	g.expectFailover("a planned move", gw2)

	g.crash(gw2)
	g.expectFailover("the active gateway was killed", gw1)

	g.rejoin(gw2)
	g.freezeUntilFenced(gw1)
	g.expectFailover("the active gateway froze and thawed", gw2)

	g.rejoin(gw1)
	g.each("pcs stonith fence gw2", gw1)
	gw2.awaitReset("")
	g.expectFailover("the active gateway was fenced while it ran", gw1)
	g.stopWriters()

	g.manageExport(gw1)
	active, standby := g.rebootWithLVM()
	g.moveToBusyLUN(active, standby)
	g.manageLUN(active)
}

// rebootWithLVM lets the client put LVM on its LUN, and reboots both gateways, which have lvm2 too.
// gw2 must be off.
func (g *gatewaySite) rebootWithLVM() (active, standby *sharedHost) {
	g.each("vgcreate"+onLUN+" client /dev/sda; lvcreate"+onLUN+" -y -an -Zn -Wn -L 8M -n data client", g.client)
	g.crash(g.gateways[0])
	g.powerOn("default", g.gateways...)
	g.each(awaitGateways+"until crm_resource --locate -r iscsi-ip 2>&1 | grep 'running on'; do sleep 5; done\n"+
		`crm_resource --wait
		udevadm trigger --action=add --settle $(realpath /dev/clade/lun0) # gw2 was still fenced at boot
		udevadm info /dev/clade/lun0 | grep ID_FS_TYPE=clade_exported
		[ ! -e /dev/client ]`, g.gateways...)
	g.each(awaitClientsLVM, g.client)
	if strings.Contains(g.gateways[0].sh("crm_resource --locate -r iscsi-ip"), "gw2") {
		return g.gateways[1], g.gateways[0]
	}
	return g.gateways[0], g.gateways[1]
}

// moveToBusyLUN moves the target to a gateway where LIO cannot open the LUN. It must come back.
func (g *gatewaySite) moveToBusyLUN(active, standby *sharedHost) {
	g.each(`python3 -c 'import os, signal
os.open("/dev/clade/lun0", os.O_EXCL); open("/run/busy", "w"); signal.pause()' > /dev/null 2>&1 &
		until [ -e /run/busy ]; do sleep 1; done
		crm_resource --move -r iscsi --node `+standby.name+`
		until journalctl -u rtslib-fb-targetctl | grep 'LIO has only 0 of its 1 LUNs'; do sleep 5; done
		crm_resource --wait
		until crm_resource --locate -r iscsi-ip 2>&1 | grep 'running on: `+active.name+`'; do sleep 5; done`, standby)
	g.each(awaitClientsLVM, g.client)
}

func (g *gatewaySite) setUpPair() {
	gw1 := g.gateways[0]
	g.onController(g.step("gateways", "host add"))
	g.follow("gateways", "cluster destroy", g.gateways...)
	g.follow("gateways", "softdog", g.gateways...)
	g.follow("gateways", "cluster setup", gw1)
	g.follow("gateways", "enable --now corosync", g.gateways...)
	g.each(awaitGateways, gw1)
	g.follow("gateways", "stonith create", gw1)
}

func (g *gatewaySite) addVolumes(names ...string) {
	for _, name := range names {
		g.onController(strings.Replace(g.step("gateways", "volume create data"), "data", name, 1))
		g.each(strings.Replace(g.step("gateways", "host connect data"), "data", name, 1), g.gateways...)
	}
	g.each(strings.Replace(g.step("gateways", "stonith update"), "data", strings.Join(names, ","), 1), g.gateways[0])
}

func (g *gatewaySite) setUpISCSI() {
	g.follow("iscsi", "apt install", g.gateways...)
	g.follow("iscsi", "mkfs", g.gateways[0])
	g.createTarget(g.gateways[0])
}

func (g *gatewaySite) createTarget(active *sharedHost) {
	g.follow("iscsi", "/iscsi create", active)
	g.follow("iscsi", "acls create", active)
	g.each(setTPG+strings.ReplaceAll(g.step("iscsi", "acls create"), "client1", "client2"), active)
	g.follow("iscsi", "block create", active)
}

func (g *gatewaySite) setUpNFS() {
	g.follow("nfs", "apt install", g.gateways...)
	g.follow("nfs", "nfsserver", g.gateways[0])
	g.follow("nfs", "exportfs", g.gateways[0])
	g.each(expectNoFailures, g.gateways[0])
}

func (g *gatewaySite) crash(h *sharedHost) {
	must(g.t, h.m.signal(syscall.SIGKILL))
	must(g.t, h.m.Close())
	h.m = nil
}

// freezeUntilFenced thaws a gateway at the worst moment: its writes would fail, but the clients
// are still connected to it.
func (g *gatewaySite) freezeUntilFenced(h *sharedHost) {
	must(g.t, h.m.Freeze())
	for _, name := range []string{"lun0", "files"} {
		wait.Until(g.t, h.name+" is fenced from "+name, func() bool {
			return slices.Contains(g.volume(name).Reservation.Fenced, h.name)
		})
	}
	must(g.t, h.m.Thaw())
	h.awaitReset("softdog")
}

// rejoin boots a gateway, and waits until it could take over.
func (g *gatewaySite) rejoin(h *sharedHost) {
	g.powerOn("default", h)
	g.each(awaitGateways+"until grep -rq files /run/fence_clade; do sleep 3; done\n"+expectNoFailures, h)
	g.awaitWrites("a gateway rejoined")
}

// connectClient logs in as two initiators. The first one has /dev/sda, and the second /dev/sdb.
func (g *gatewaySite) connectClient(password string) {
	login := slowGateways.Replace(g.step("iscsi", "--login"))
	g.each("echo InitiatorName=iqn.2026-01.com.example:client1 > /etc/iscsi/initiatorname.iscsi\n"+
		"modprobe sd_mod; systemctl start iscsid\n"+
		strings.NewReplacer("ChangeThisSecret", "NotTheRightOne", "--login", "--login || [ $? = 24 ]").Replace(login)+
		"\n! iscsiadm -m session", g.client)
	login = strings.Replace(login, "ChangeThisSecret", password, 1)
	g.each(login+"\nuntil [ -b /dev/sda ]; do sleep 1; done", g.client)
	asSecond := strings.NewReplacer("-m node", "-m node -I second", "-m discovery", "-m discovery -o new -I second")
	g.each(`iscsiadm -m iface -I second -o new
		iscsiadm -m iface -I second -o update -n iface.initiatorname -v iqn.2026-01.com.example:client2
		`+asSecond.Replace(login)+`
		until [ -b /dev/sdb ]; do sleep 1; done`, g.client)
	g.follow("nfs", "mount -o", g.client)
}

const (
	identifyLUN = "(sg_vpd -p sn /dev/sda; sg_vpd -p di /dev/sda)"
	// The block is beyond those of the writer. Exit code 24 stands for a reservation conflict.
	secondWrites     = "sg_turs /dev/sdb || sg_turs /dev/sdb; sg_write_same --lba=200000 /dev/sdb"
	secondIsExcluded = secondWrites + " && exit 1 || [ $? = 24 ]"
)

// startWriters reserves the LUN without asking for persistence, and starts to write to it and to
// the export. Each NFS mount has one file open.
func (g *gatewaySite) startWriters() {
	g.each(identifyLUN+" | tee /run/identity\n"+secondWrites+`
		sg_persist --out --register --param-sark=c1 /dev/sda
		sg_persist --out --reserve --param-rk=c1 --prout-type=1 /dev/sda
		`+secondIsExcluded+`
		mkdir /run/v3; mount -o vers=3,nolock,hard,timeo=100 `+nfsAddress+`:/srv/files /run/v3
		touch /run/iscsi.log /run/nfs4.log /run/nfs3.log /run/errors
		for load in 'iscsi /dev/sda' 'nfs4 /mnt/locked lock' 'nfs3 /run/v3/unlocked'; do
			gateway-writer $load >> /run/errors 2>&1 &
		done`, g.client)
	g.awaitWrites("no fault")
}

// awaitWrites waits until each writer has made progress, and logs its longest write since the
// previous call.
func (g *gatewaySite) awaitWrites(event string) {
	g.t.Helper()
	g.each(`cd /run; sleep 5
		for name in iscsi nfs4 nfs3; do
			goal=$(($(wc -l < $name.log) + 5))
			until [ -s errors ] || [ $(wc -l < $name.log) -ge $goal ]; do sleep 3; done
		done
		cat errors; [ ! -s errors ]`, g.client)
	stalls := g.client.sh(`cd /run; for name in iscsi nfs4 nfs3; do
			printf '%s %s s, ' $name $(sort -n $name.log | tail -n 1); : > $name.log
		done`)
	g.t.Logf("STALL after %s: %s", event, strings.TrimSuffix(stalls, ","))
}

// expectFailover checks that the writers continue, and keep their reservation and their lock.
func (g *gatewaySite) expectFailover(event string, active *sharedHost) {
	g.awaitWrites(event)
	g.each(identifyLUN+" | cmp - /run/identity\n"+secondIsExcluded, g.client)
	g.each(`grep 'type: lock' /proc/fs/nfsd/clients/*/states; mountpoint /etc/rtslib-fb-target`+"\n"+
		expectNoFailures, active)
}

func (g *gatewaySite) stopWriters() {
	g.each(`cd /run; for name in iscsi nfs4 nfs3; do
			touch $name.stop
			until [ -s errors ] || grep verified $name.log; do sleep 3; done
		done
		cat errors; [ ! -s errors ]
		umount /run/v3
		sg_persist --out --clear --param-rk=c1 /dev/sda
		`+secondWrites+`
		! dmesg | grep -E 'I/O error|lost [0-9]+ locks'`, g.client)
}

func (g *gatewaySite) manageLUN(active *sharedHost) {
	g.each("dd if=/dev/urandom of=/dev/sda bs=1M seek=32 count=32 oflag=direct", g.client)
	allocated := func() uint64 { return g.volume("lun0").Space.UsedBytes }
	before := wait.For(g.t, "the data is allocated", allocated, func(bytes uint64) bool { return bytes >= 32<<20 })
	g.each("blkdiscard --force /dev/sda", g.client)
	wait.For(g.t, "UNMAP has freed space", allocated, func(bytes uint64) bool { return bytes < before/2 })

	g.onController(g.step("iscsi", "volume grow"))
	g.each(fmt.Sprintf("until [ $(blockdev --getsize64 /dev/sda) = %d ]; do %s; sleep 3; done",
		256<<20, g.step("iscsi", "--rescan")), g.client)
	g.onController(g.step("iscsi", "snapshot create"))
	g.each("iscsiadm -m session --logout", g.client)
	g.follow("iscsi", "block delete", active)
}

func (g *gatewaySite) manageExport(active *sharedHost) {
	g.onController(g.step("nfs", "volume grow"))
	g.each(fmt.Sprintf("until [ $(blockdev --getsize64 /dev/clade/files) = %d ]; do sleep 1; done", 256<<20), active)
	g.follow("nfs", "resize2fs", active)
	g.each("[ $(df -m --output=size /mnt | tail -n 1) -gt 200 ]; umount /mnt", g.client)
	g.onController(g.step("nfs", "snapshot create"))
	g.follow("nfs", "resource delete", active)
	g.each("e2fsck -fn /dev/clade/files", active)
}
