package guest

import (
	"cmp"
	"flag"
	"testing"
	"time"

	"clade/integration/lab"
)

var (
	hostProgram = flag.String("guest.host-program", "", "run 'clade host' with this program, such as an old release")
	hostKernel  = flag.String("guest.kernel", string(Linux612), "the kernel of TestNBDNeverHangsTheHost")
)

// nbdHelpers are shell functions that take a slot number.
const nbdHelpers = `
connect() { clade host connect -i eth0 --transport nbd e7.$1 > /tmp/dev$1; }
dev() { cat /tmp/dev$1; }
await() { until eval "$1"; do sleep 0.3; done; }
server() { ps -o pid,args | awk -v at=e7.$1 '$2 == "clade" && $4 == "server" && $5 == at { print $1 }'; }
background() { (set +e; eval "$2"; echo $? > /tmp/$1) > /dev/null 2>&1 < /dev/null & }
result() { await "[ -s /tmp/$1 ]"; cat /tmp/$1; }
read_block() { dd if=$(dev $1) of=/dev/null bs=4k count=1 iflag=direct; }
in_flight() { grep -q '[1-9]' /sys/block/$(basename $(dev $1))/inflight; }
has_grown() { [ $(blockdev --getsize64 $(dev $1)) = 50331648 ]; }
`

// TestNBDNeverHangsTheHost runs the cases in which the kernel could wait forever for the server of
// 'clade host connect'. Two of them outlast the kernel's 30-second timer, so they overlap.
func TestNBDNeverHangsTheHost(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 36 << 20, Slots: 3})
	img := imageWith(t, Features{Node: true, Kernel: Kernel(*hostKernel)})
	m, err := Boot(within(t, 10*time.Minute), Spec{Image: img, Drive: cmp.Or(*hostProgram, built(t)), Dir: s.dir,
		Name: "hang", Space: s.lab.SANNamespace(), Nics: []Nic{{s.lab.SANBridge(0), 9000}}, MiB: 1024})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	sh := func(what, script string) {
		t.Helper()
		began := time.Now()
		if out, err := m.Run(within(t, 3*time.Minute), nbdHelpers+script); err != nil {
			evidence, _ := m.Run(within(t, time.Minute), "ps -o pid,stat,args | tail; tail /run/clade-host/*/log")
			t.Fatalf("%s: %v\n%s\n%s", what, err, out, evidence)
		}
		t.Logf("%s: %.0f s", what, time.Since(began).Seconds())
	}
	sh("Linux "+img.Version, `ip link set eth0 up mtu 9000; cp /dev/vda /bin/clade; chmod +x /bin/clade
		connect 1; connect 2; connect 3`)

	s.clade("volume limit e7.1 --mbps 1")
	sh("one request begins to zero e7.1", `background zeroed "/sbin/blkdiscard -fz $(dev 1)"; await 'in_flight 1'`)
	sh("the server of e7.2 dies with a request", `pid=$(server 2); kill -STOP $pid
		background stranded 'read_block 2'; await 'in_flight 2'; kill -9 $pid`)
	sh("e7.3 gets a request while it has no server", `kill -9 $(server 3); await '[ -z "$(server 3)" ]'
		background waited 'read_block 3'`)
	for _, volume := range []string{"e7.1", "e7.2", "e7.3"} {
		s.clade("volume grow " + volume + " --size 48MiB")
	}
	sh("both are connected again", `connect 2; connect 3; [ $(result waited) = 0 ]; await 'has_grown 3'`)

	s.clade("volume delete e7.3 --yes --force")
	sh("a read of a deleted volume fails", `if read_block 3; then exit 1; fi
		await 'clade host devices | grep "e7.3.*deleted"'; clade host disconnect e7.3`)

	sh("the kernel resends the stranded request", `[ $(result stranded) = 0 ]; await 'has_grown 2'`)
	sh("the zeroing ends", `[ $(result zeroed) = 0 ]; await 'has_grown 1'; [ -z "$(dmesg | grep 'timed out')" ]`)

	sh("e7.2 is mounted", `mkfs.ext4 -q $(dev 2); mount $(dev 2) /mnt`)
	must(t, s.lab.Do(lab.FaultKillAll, lab.AllNodes))
	sh("a forced disconnect fails waiting writes", `
		background written 'dd if=/dev/zero of=/mnt/file bs=1M count=4 conv=fsync'; await 'in_flight 2'
		clade host disconnect e7.2 --force; [ $(result written) != 0 ]; umount /mnt`)
}
