package csi

import (
	"fmt"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"clade/integration/guest"
	"clade/integration/lab"
	"clade/integration/wait"
)

// nvmeGuest is a host behind a router, with the kernel's NVMe/TCP driver.
type nvmeGuest struct {
	*host

	site *site
	args string // of its plugin
}

// TestNVMeKernelDriver runs the node service and the fence agent, with and without authentication.
func TestNVMeKernelDriver(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -csi.long")
	}
	for _, kernel := range []guest.Kernel{guest.Linux612, guest.Linux61} {
		t.Run(string(kernel), func(t *testing.T) {
			s := newNVMeSite(t)
			features := guest.Features{Kernel: kernel, CSI: true, NVMe: true}
			h, _ := s.bootGuest(features, s.lab.RouterNamespace(), lab.HostBridge)
			h.sh("ip addr add 10.79.0.10/24 dev eth0; ip route add 10.78.0.0/24 via " + lab.HostGateway)
			h.sh("echo " + nvmeSecret + " > /secret")
			g := nvmeGuest{h, s, "--transport nvme --nvme-secret-file /secret"}
			if kernel == guest.Linux61 {
				g.fails("clade csi --endpoint /run/csi.sock --mode node "+g.args, "--nvme-from")
				g.args = "--transport nvme"
				s.restartController("--nvme-from=10.79.0.0/24")
			} else {
				s.restartController(s.storeSecret(nvmeSecret))
				g.fenceAgent()
			}
			g.startPod(g.args)
			g.lifeCycle("ext4")
			g.lifeCycle("block")
			g.format()
			g.partition()
			const leftovers = `ls /csi/state; ls /sys/class/nvme; /sbin/losetup -a
				awk '$2 ~ "^/csi/.*/"' /proc/mounts; dmesg | cat - /tmp/log | grep DHHC || true`
			if left := g.sh(leftovers); left != "" {
				t.Errorf("left in the guest: %s", left)
			}
		})
	}
}

func (g nvmeGuest) fails(script, says string) {
	g.t.Helper()
	if out, err := g.try(script); err == nil || !strings.Contains(out, says) {
		g.t.Fatalf("%s: want a failure with %q, got %v: %s", script, says, err, out)
	}
}

func (g nvmeGuest) awaitHealth(v *volume, want string) {
	g.t.Helper()
	wait.For(g.t, "the volume's condition is "+want, func() (reason string) {
		out, err := g.api().NodeGetVolumeHealth(within(g.t), &spec.NodeGetVolumeHealthRequest{VolumeId: v.id})
		must(g.t, err)
		for _, entry := range out.GetVolumeHealth().GetHealthStatuses() {
			reason += entry.GetReason()
		}
		return reason
	}, func(got string) bool { return got == want })
}

func (g nvmeGuest) lifeCycle(fs string) {
	g.t.Logf("%s: a restart of the plugin, and growth", fs)
	h, v := g.host, g.site.volume(fs, fs, oneNode)
	v.patiently(v.create)
	v.bring(h)
	v.write(h, 0, "before")
	g.startPod(g.args)
	v.on(h, v.stage, v.publish)
	v.patiently(func() error { return v.grow(64 * mib) })
	v.on(h, v.follow)
	v.fills(h)
	v.write(h, 63, "after")
	g.awaitHealth(v, "")

	g.t.Logf("%s: a forced detach, and a new workload beside the old one", fs)
	v.on(h, v.detach)
	g.fails(v.writing(h, 0, "late"), "")
	g.awaitHealth(v, "DeviceLost")
	refused(g.t, v.stage(h), codes.FailedPrecondition, "is not published")
	next := v.as(fs)
	next.pod = "next"
	next.bring(h)
	g.fails(v.writing(h, 0, "late"), "")
	v.on(h, v.unpublish)
	next.holds(h, 0, "before")
	next.holds(h, 63, "after")
	next.take(h)
	if v.block() {
		v.on(h, v.attach)
		refused(g.t, v.as("ext4").stage(h), codes.FailedPrecondition, "holds data")
		v.on(h, v.detach)
	}
	v.patiently(v.remove)
}

func (g nvmeGuest) format() {
	g.t.Log("an interrupted mkfs is repeated")
	h, v := g.host, g.site.volume("format", "ext4", oneNode)
	v.patiently(v.create)
	v.on(h, v.attach)
	g.sh(`mv /sbin/mkfs.ext4 /tmp; cat > /sbin/mkfs.ext4 <<'end'
#!/bin/sh
mv /tmp/mkfs.ext4 /sbin; /sbin/mkfs.ext4 "$@"
for device; do :; done
dd if=/dev/zero of=$device bs=4k count=1 conv=fsync; exit 1
end
chmod +x /sbin/mkfs.ext4`)
	refused(g.t, v.stage(h), codes.Internal, "mkfs.ext4")
	v.on(h, v.stage)
	g.fails("tail -c 1048576 /dev/nvme*n? | tr -d '\\0' | grep 'csi: formatting'", "")
	v.on(h, v.unstage, v.detach)
}

func (g nvmeGuest) partition() {
	g.t.Log("a lost path returns")
	h, v := g.host, g.site.volume("partition", "block", oneNode)
	v.patiently(v.create)
	v.bring(h)
	g.sh("set /sys/class/nvme/*; echo 1 > $1/delete_controller")
	wait.Until(g.t, "all paths are live", func() bool {
		return g.sh("sleep 1; cat /sys/class/nvme/*/state | grep -c live || true") == fmt.Sprint(len(v.lab.Nodes))
	})
	v.write(h, 0, "before")

	g.t.Log("a write that waits during a fence fails")
	g.sh("ip route del 10.78.0.0/24")
	g.sh("(" + v.writing(h, 0, "late") + " || touch /tmp/failed) > /dev/null 2>&1 < /dev/null &")
	g.awaitHealth(v, "VolumeUnreachable")
	v.on(h, v.detach, v.attach)
	g.sh("ip route add 10.78.0.0/24 via " + lab.HostGateway)
	g.sh("until [ -e /tmp/failed ]; do sleep 1; done")
	v.on(h, v.stage, v.publish)
	v.holds(h, 0, "before")
	v.take(h)
}

func (g nvmeGuest) fenceAgent() {
	g.t.Log("the fence agent")
	const nqn = "nqn.2026-01.example:db1"
	s := g.site
	s.clade("volume", "create", "shared", "--size", "16MiB", "--access", "nobody")
	g.sh(fmt.Sprintf("mkdir -p /etc/nvme; echo %s > /etc/nvme/hostnqn; echo %s > /etc/nvme/hostkey; echo %s > /token",
		nqn, s.clade("host", "add", "db1", "--nqn", nqn), s.clade("token", "create", "fence", "--role", "admin")))
	const agent = "clade fence --api https://10.78.0.1:7772 --token-file /token --volumes shared -n db1 -o "
	write := func(word string) string {
		return "set /dev/nvme*n?; [ -b $1 ]; echo " + word + " | dd of=$1 bs=4k conv=sync oflag=direct"
	}
	elsewhere := func(action string) {
		s.clade("fence", "--volumes", "shared", "-n", "db1", "--self", "other", "-o", action)
	}
	g.sh(agent + "on; " + write("first") + "; " + agent + "monitor")
	g.fails(agent+"off", "does not fence itself")
	elsewhere("off")
	g.fails(agent+"status", "Status: OFF")
	elsewhere("on")
	g.fails(write("late"), "")
	g.fails(agent+"check", "has to restart")
	g.sh(agent + "on; " + agent + "check; head -c 5 /dev/nvme*n? | grep first; " + write("second"))
	g.sh("clade host disconnect /dev/nvme*n?")
}
