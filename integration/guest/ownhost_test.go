package guest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// longLease is a sed script for config.toml. A node on an emulated CPU may get little CPU time on a
// busy machine.
const longLease = `s/^lease = .*/lease = "1s"/; s/^heartbeat = .*/heartbeat = "100ms"/`

// beSlow has all nodes of the lab use such a lease.
func (s *site) beSlow() {
	s.t.Helper()
	ctx := within(s.t, 10*time.Minute)
	must(s.t, s.lab.Do(lab.FaultKillAll, lab.AllNodes))
	for _, n := range s.lab.Nodes {
		must(s.t, s.lab.AwaitExit(n.Name, time.Minute))
		_, err := output(ctx, "", "sed", "-i", longLease, filepath.Join(s.lab.DataDir(n.Name), "config.toml"))
		must(s.t, err)
	}
	must(s.t, s.lab.Do(lab.FaultRestart, lab.AllNodes))
	must(s.t, lab.AwaitHealthy(ctx, s.lab))
}

// member is a guest that is also a node of the lab's cluster.
type member struct {
	*site
	m *Machine
}

// joinGuest boots a guest whose kernel has the AoE driver and whose user runs a node.
func (s *site) joinGuest(name string, f Features) *member {
	s.t.Helper()
	ctx := within(s.t, 10*time.Minute)
	san := s.lab.SANNamespace()
	cluster := strings.TrimSuffix(san, "san") + "net"
	for _, args := range []string{ // the cluster network's switch, extended to where guests are
		"-n " + san + " link add brcl0 type bridge",
		"-n " + san + " link set brcl0 up",
		"-n " + san + " link add guests type veth peer name guests netns " + cluster,
		"-n " + san + " link set guests master brcl0 up",
		"-n " + cluster + " link set guests master brcl0 up",
	} {
		_, err := output(ctx, "", "ip", strings.Fields(args)...)
		must(s.t, err)
	}
	var disks []string
	for _, d := range []string{"data", "disk"} {
		path := filepath.Join(s.dir, d)
		must(s.t, os.WriteFile(path, nil, 0o600))
		must(s.t, os.Truncate(path, cmp.Or(int64(s.lab.Spec.DiskBytes), 2<<30)))
		disks = append(disks, path)
	}
	m, err := Boot(within(s.t, 15*time.Minute), Spec{Image: imageWith(s.t, f), Drive: built(s.t), Dir: s.dir,
		Name: name, Space: san, MiB: 1024, Disks: disks,
		Nics: []Nic{{s.lab.SANBridge(0), s.lab.Spec.MTU}, {"brcl0", 1500}}, Intel: f.Intel})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, m.Close()) })
	out, err := s.lab.Run(ctx, 0, []string{"node", "invite", "--json", "--dir", s.lab.DataDir("n1")})
	must(s.t, err)
	var invited struct {
		Token string `json:"token"`
	}
	must(s.t, json.Unmarshal([]byte(out), &invited))
	g := &member{s, m}
	s.t.Log(g.run(m, fmt.Sprintf(`
ip link set lo up
ip link set eth0 up mtu %d
ip link set eth1 up
while grep -qx 0 /sys/class/net/eth?/carrier; do sleep 0.2; done
ip addr add 10.77.0.200/24 dev eth1
cat /dev/vda > /bin/clade
chmod +x /bin/clade
mkfs.ext4 -q /dev/vdb
mkdir /data
mount /dev/vdb /data
clade join %s --dir /data/node --node %s --advertise 10.77.0.200:7790 --san eth0 --disk /dev/vdc
sed -i '%s' /data/node/config.toml`, s.lab.Spec.MTU, invited.Token, name, longLease)))
	g.serve()
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.t.Context()), time.Minute)
		defer cancel()
		log, _ := m.Run(ctx, "grep ERROR /data/log") // fails if there is none
		must(s.t, lab.CheckLog([]byte(log)))
	})
	return g
}

// serve starts the node, as systemd does: each time that it ends.
func (g *member) serve() {
	g.t.Helper()
	g.run(g.m, `ulimit -l unlimited
while :; do clade serve --dir /data/node || true; sleep 1; done > /data/log 2>&1 < /dev/null &
for i in $(seq 600); do clade status --dir /data/node | grep -q 'its lease is valid' && exit; sleep 0.5; done
tail -20 /data/log; exit 1`)
}

// takes has the guest's own node serve a volume.
func (g *member) takes(volume string) {
	g.t.Helper()
	g.run(g.m, fmt.Sprintf(`for i in $(seq 100); do clade handoff %s %s --dir /data/node && exit; sleep 1; done; exit 1`, volume, g.m.spec.Name))
}

// standsShortMemory checks the kernel settings that a privileged node requests. Containers forbid
// them, so this needs a guest.
func (g *member) standsShortMemory() {
	g.t.Helper()
	got := g.run(g.m, `for p in $(pidof clade); do
cat /proc/$p/oom_score_adj
awk '/VmLck/ { print ($2 > 0) ? "locked" : "not locked" }' /proc/$p/status
for t in /proc/$p/task/*; do awk '{ print int($9 / 524288) % 2 ? "flusher" : "no flusher" }' $t/stat; done
done | sort | uniq`)
	if want := "-900\nflusher\nlocked"; got != want {
		g.t.Errorf("guardian and worker are %q, want %q", got, want)
	}
}

// shortMemory fills memory with dirty pages of a volume that the guest's own node serves. One
// program then allocates most of the memory, which only writeback can free. Another allocates until
// the OOM killer ends it. If either hangs, the script prints what each task waits for.
func (g *member) shortMemory() {
	g.t.Helper()
	g.t.Log(g.run(g.m, `takes() {
	began=$(cut -d. -f1 /proc/uptime)
	dd if=/dev/zero of=/dev/null bs=$1M count=1 2>/dev/null &
	for i in $(seq 300); do kill -0 $! 2>/dev/null || break; sleep 1; done
	if kill -0 $! 2>/dev/null; then
		set +e
		for p in $! $(pidof clade); do for t in /proc/$p/task/*; do echo "$t $(cat $t/comm)"; cat $t/stack; done; done
		cat /proc/meminfo
		exit 1
	fi
	status=0; wait $! || status=$?
	seconds=$(($(cut -d. -f1 /proc/uptime) - began))
	echo "a program that wanted $1 MiB ended with $status after $seconds s; $(grep Dirty /proc/meminfo)"
}
cd /proc/sys/vm
echo 90 > dirty_ratio; echo 80 > dirty_background_ratio; echo 100000 > dirty_expire_centisecs
dd if=/dev/zero of=/mnt/fill bs=1M count=48 2>/dev/null
grep -E 'MemTotal|MemFree|MemAvailable|Dirty' /proc/meminfo
free=$(awk '/MemFree/ { print int($2 / 1024) }' /proc/meminfo)
takes $((free + 16))
takes $((free + 200))
rm /mnt/fill
dmesg | grep -i 'killed process'`))
}

// mountsOverNBD mounts the volume on its owner's host, following the manual for kernels without the
// AoE driver.
func (g *member) mountsOverNBD() {
	g.t.Helper()
	g.t.Log(g.run(g.m, `
clade initiator nbd -i eth0 e7.1 --socket /tmp/e7.1.sock > /data/nbd 2>&1 &
for i in $(seq 300); do [ -S /tmp/e7.1.sock ] && break; sleep 0.2; done
nbd-client -unix /tmp/e7.1.sock /dev/nbd0 -N e7.1 -persist
mount /dev/nbd0 /mnt
ls /mnt
umount /mnt
nbd-client -d /dev/nbd0`))
}

// A file system survives while its volume moves away from the local node and back. The kernel
// driver builds frames differently from clade initiator, which matters for the local loopback.
func TestAHostThatIsANode(t *testing.T) {
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SANPaths: 1, SizeBytes: 256 << 20}.WithSmallDisks())
	s.beSlow()
	g := s.joinGuest("g", Features{Node: true})
	w := s.mountAndLoad(g.m)
	rounds := 1
	if *long {
		rounds = 5
	}
	for range rounds {
		w.take()
		g.takes("e7.1")
		w.row("the host's own node takes the volume", w.progress(100))
		must(t, s.lab.Place(within(t, 10*time.Minute), 1, "n1"))
		w.row("another one takes it", w.progress(100))
		g.takes("e7.1")
		w.progress(100)
		g.run(g.m, "killall -9 clade")
		w.row("kill -9 of the host's own node, guardian and worker", w.progress(100))
	}
	g.takes("e7.1")
	w.progress(100)
	w.end()
	g.standsShortMemory()
	g.mountsOverNBD()
	// On an emulated CPU of a busy machine, the node may be between two leases at any one moment.
	const status = "clade status --json --dir /data/node > /tmp/status"
	served := g.run(g.m, "for i in $(seq 120); do "+status+" && cat /tmp/status && exit; sleep 1; done; "+
		"cat /tmp/status; exit 1")
	if !strings.Contains(served, `"own_host": true`) {
		t.Errorf("status does not say that the host is served:\n%s", served)
	}
}

// A host whose memory is full of dirty pages depends on its own node to write them back.
func TestANodeStandsShortMemory(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SANPaths: 1, SizeBytes: 512 << 20})
	s.beSlow()
	g := s.joinGuest("g", Features{Node: true, XFS: true})
	w := s.mountAndLoadAs(g.m, "mkfs.xfs -q", "xfs_repair -n")
	g.takes("e7.1")
	w.progress(20)
	g.shortMemory()
	w.row("memory was short", w.progress(20))
	w.end()
}
