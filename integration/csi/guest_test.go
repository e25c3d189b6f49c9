package csi

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"clade/integration/guest"
	"clade/integration/need"
	"clade/integration/wait"
)

// relay runs in a guest. It makes one call, and prints the status code and the response. An Empty
// message preserves unknown fields.
func relay(args []string) {
	var in, out emptypb.Empty
	raw, _ := base64.StdEncoding.DecodeString(args[1])
	proto.Unmarshal(raw, &in)
	conn, err := grpc.NewClient("unix:///run/csi.sock", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err == nil {
		err = conn.Invoke(context.Background(), args[0], &in, &out)
	}
	if raw, _ = proto.Marshal(&out); err != nil {
		raw = []byte(status.Convert(err).Message())
	}
	fmt.Printf("%d :%s\n", status.Code(err), base64.StdEncoding.EncodeToString(raw))
}

// relayed is a connection to the plugin of a guest.
type relayed struct {
	grpc.ClientConnInterface // nil, because no call uses streams
	machine                  *guest.Machine
}

func (r relayed) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	raw, err := proto.Marshal(in.(proto.Message))
	if err != nil {
		return err
	}
	said, err := r.machine.Run(ctx, fmt.Sprintf("/bin/csi.test relay %s '%s'", method, base64.StdEncoding.EncodeToString(raw)))
	var code codes.Code
	if _, bad := fmt.Sscan(said, &code); err != nil || bad != nil {
		return fmt.Errorf("%w: %s", err, said)
	}
	_, encoded, _ := strings.Cut(said, ":")
	if raw, _ = base64.StdEncoding.DecodeString(encoded); code != codes.OK {
		return status.Error(code, string(raw))
	}
	return proto.Unmarshal(raw, out.(proto.Message))
}

// guest boots a VM with the kernel's drivers. Its state files and its MAC persist across boots.
func (s *site) guest() (*host, *guest.Machine) {
	s.t.Helper()
	return s.bootGuest(guest.Features{Node: true, CSI: true}, s.lab.SANNamespace(), s.lab.SANBridge(0))
}

func (s *site) bootGuest(features guest.Features, namespace, bridge string) (*host, *guest.Machine) {
	s.t.Helper()
	need.Program(s.t, "qemu-system-x86_64", "qemu-system-x86")
	need.Consent(s.t, "downloads Debian packages for a guest")
	cache, err := os.UserCacheDir()
	must(s.t, err)
	image, err := guest.BuildImage(s.t.Context(), filepath.Join(cache, "clade-guest"), features)
	if err != nil {
		need.Missing(s.t, "an image for guests: "+err.Error())
	}
	self, err := os.Executable()
	must(s.t, err)
	if out, err := shell(s.t, fmt.Sprintf("cd %s; [ -e programs ] || { cp %s clade; cp %s csi.test; "+
		"tar cf programs clade* csi.test; truncate -s 16M notes; mkfs.ext4 -q notes; }",
		s.dir, s.binary, self)); err != nil {
		s.t.Fatal(out)
	}
	m, err := guest.Boot(s.t.Context(), guest.Spec{Image: image, Dir: s.dir, Name: "g", Space: namespace, MiB: 1024,
		Nics: []guest.Nic{{Bridge: bridge, MTU: 9000}}, Drive: s.dir + "/programs", Disks: []string{s.dir + "/notes"}})
	must(s.t, err)
	try := func(script string) (string, error) { return m.Run(within(s.t), script) }
	h := &host{t: s.t, dir: "/csi", guest: relayed{machine: m}, try: try}
	s.t.Cleanup(func() {
		if s.t.Failed() {
			said, _ := h.try("tail -n 30 /tmp/log /csi/state/*/log || true; dmesg | tail -n 20")
			s.t.Log(said)
		}
		m.Close()
	})
	h.sh(`ip link set eth0 address 02:00:00:00:c5:01; ip link set eth0 up mtu 9000; tar xf /dev/vda -C /bin
		mkdir -p /notes /csi/state; mount /dev/vdb /notes; mkdir -p /notes/state; mount --bind /notes/state /csi/state
		mount -t cgroup2 none /sys/fs/cgroup; mkdir /sys/fs/cgroup/pod`)
	return h, m
}

// startPod kills all processes in the plugin's cgroup and starts the plugin there, like a container
// runtime.
func (h *host) startPod(args string) {
	h.t.Helper()
	h.sh(`echo 1 > /sys/fs/cgroup/pod/cgroup.kill; while grep -q . /sys/fs/cgroup/pod/cgroup.procs; do sleep 0.1; done; rm -f /run/csi.sock
		setsid sh -c 'echo $$ > /sys/fs/cgroup/pod/cgroup.procs; exec clade csi --endpoint unix:///run/csi.sock --mode node --state-dir /csi/state \
		--cgroup /sys/fs/cgroup/clade-csi ` + args + `' >> /tmp/log 2>&1 < /dev/null &
		for i in $(seq 600); do [ -S /run/csi.sock ] && break; sleep 0.2; done`)
	h.introduce()
}

// A guest uses volumes through the kernel's AoE and NBD drivers, and a lab host verifies the data.
func TestKernelDrivers(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -csi.long")
	}
	s := newSite(t)
	other := s.host("h1")
	g, machine := s.guest()
	const mounts = "grep -c ' /csi/[ps][ot][da][/g]' /proc/mounts || true"
	for _, c := range []struct{ args, device string }{{"", "/dev/etherd/e7."}, {"--transport nbd -i eth0", "/dev/nbd"}} {
		g.startPod(c.args)
		for _, fs := range []string{"ext4", "block"} {
			t.Logf("%s on %s", fs, c.device)
			// The volume reuses a deleted volume's slot, which the driver remembers.
			v := s.volume(fs, fs, oneNode)
			s.patiently(v.create)
			v.bring(g)
			if mounted := g.sh("grep " + v.target(g) + " /proc/mounts"); !v.block() && !strings.HasPrefix(mounted, c.device) {
				t.Fatalf("the volume is not mounted from %s: %s", c.device, mounted)
			}
			v.write(g, 0, "before")
			g.startPod(c.args)
			v.on(g, v.stage, v.publish)
			s.patiently(func() error { return v.grow(64 * mib) })
			v.on(g, v.follow)
			v.fills(g)
			v.write(g, 63, "after")
			v.take(g)
			if left := g.sh(mounts + "; ls /csi/state; cat /sys/block/nbd*/pid 2> /dev/null || true"); left != "0" {
				t.Fatalf("left in the guest: %s", left)
			}
			if c.args == "" && v.block() {
				wait.Until(t, "the dead device is removed", func() bool {
					return !strings.Contains(g.sh("ls /dev/etherd"), "e7.")
				})
			}
			v.bring(other)
			v.holds(other, 0, "before")
			v.holds(other, 63, "after")
			v.take(other)
			s.patiently(v.remove)
		}
	}

	t.Log("fenced with NBD")
	v := s.volume("fenced", "block", oneNode)
	s.patiently(v.create)
	v.bring(g)
	v.write(g, 0, "first")
	v.on(g, v.detach)
	if _, err := g.try(v.writing(g, 0, "late")); err == nil {
		t.Fatal("the write of a detached host has succeeded")
	}
	v.bring(g)
	v.holds(g, 0, "first")
	v.take(g)

	t.Log("fenced with AoE, whose driver repeats a refused write")
	g.startPod("--transport aoe -i eth0")
	v.bring(g)
	v.write(g, 0, "second")
	v.on(g, v.detach)
	g.sh("(" + v.writing(g, 0, "late") + ") > /dev/null 2>&1 < /dev/null &")
	wait.Until(t, "the write is under way", func() bool {
		return g.sh("awk '{ print $2 }' /sys/block/etherd*/inflight | sort | tail -n 1") != "0"
	})
	refused(t, v.attach(g), codes.FailedPrecondition, "may still hold old writes")
	g.sh("umount -l " + v.target(g)) // as if the program were in a container, with a device file of its own
	v.on(g, v.unpublish, v.unstage)
	refused(t, v.attach(g), codes.FailedPrecondition, "may still hold old writes")
	machine.Close()
	g, _ = s.guest()
	g.startPod("--transport aoe -i eth0")
	wait.Until(t, "the restarted host has closed the volume", func() bool { return v.attach(g) == nil })
	v.bring(g)
	v.holds(g, 0, "second")
}
