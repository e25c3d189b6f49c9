package guest

import (
	"flag"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/need"
)

var debian = flag.Bool("guest.debian", false, "an installed Debian system with systemd as a host: half an hour")

// installed is a guest with Debian on a disk of its own, which stays when it is switched off.
type installed struct {
	*site
	system *Debian
	disk   string
	m      *Machine
}

func (s *site) install(packages ...string) *installed {
	s.t.Helper()
	imageWith(s.t, Features{}) // with it comes the agent
	system, err := BuildDebian(within(s.t, 25*time.Minute), cacheDir(s.t))
	if err == nil && len(packages) > 0 {
		system, err = system.With(within(s.t, 10*time.Minute), cacheDir(s.t), packages...)
	}
	if err != nil {
		need.Missing(s.t, "a Debian system: "+err.Error())
	}
	i := &installed{site: s, system: system, disk: filepath.Join(s.dir, "disk")}
	must(s.t, system.CopyTo(within(s.t, 10*time.Minute), i.disk, filepath.Join(cacheDir(s.t), "agent"), built(s.t)))
	s.t.Cleanup(func() {
		if i.m != nil {
			must(s.t, i.m.Close())
		}
	})
	return i
}

// on starts the system if it is off.
func (i *installed) on() {
	i.t.Helper()
	if i.m != nil {
		return
	}
	began := time.Now()
	space, bridge := i.lab.SANNamespace(), i.lab.SANBridge(0)
	if i.lab.Spec.NoSAN {
		space, bridge = i.lab.RouterNamespace(), lab.HostBridge
	}
	m, err := Boot(within(i.t, 20*time.Minute), Spec{Image: &i.system.Image, Dir: i.dir, Name: "deb",
		Space: space, Nics: []Nic{{bridge, 9000}},
		Disk: "format=raw,cache=unsafe,file=" + i.disk, Append: debianArgs, MiB: 1024})
	must(i.t, err)
	i.m = m
	i.eventually(15*time.Minute, "systemctl is-active multi-user.target") // the agent is there before the network
	i.t.Logf("up after %.0f s", time.Since(began).Seconds())
}

// off shuts the system down as an administrator does. It must not hang.
func (i *installed) off() {
	i.t.Helper()
	if i.m == nil {
		return
	}
	_, _ = i.m.Run(within(i.t, time.Minute), "systemctl poweroff") // the answer may not come any more
	select {
	case <-i.m.exit:
	case <-time.After(10 * time.Minute):
		i.t.Errorf("the system does not shut down:\n%s", i.m.console())
	}
	must(i.t, i.m.Close())
	i.m = nil
}

// sh runs a script, and logs it with what it printed.
func (i *installed) sh(script string) string {
	i.t.Helper()
	out, err := i.m.Run(within(i.t, 10*time.Minute), script)
	i.t.Logf("# %s\n%s", script, out)
	must(i.t, err)
	return out
}

// eventually runs a script until it succeeds.
func (i *installed) eventually(limit time.Duration, script string) {
	i.t.Helper()
	began := time.Now()
	for {
		out, err := i.m.Run(within(i.t, 2*time.Minute), script)
		if err == nil {
			i.t.Logf("after %.0f s: %s", time.Since(began).Seconds(), script)
			return
		}
		if time.Since(began) > limit {
			i.t.Fatalf("not within %s: %s\n%s\n%s", limit, script, out, i.m.console())
		}
		time.Sleep(2 * time.Second)
	}
}

func (i *installed) shelf(on bool) {
	i.t.Helper()
	if !on {
		must(i.t, i.lab.Do(lab.FaultKillAll, lab.AllNodes))
		return
	}
	must(i.t, i.lab.Do(lab.FaultRestart, lab.AllNodes))
	must(i.t, lab.AwaitHealthy(within(i.t, 5*time.Minute), i.lab))
}

// A Debian system, configured only by clade host setup, mounts volumes by UUID= and through LVM
// from its fstab. It finds them at boot, even if the shelf is off at first, and they survive a
// five-minute outage. To run one part: -run TestDebianHost/outage.
func TestDebianHost(t *testing.T) {
	if !*debian {
		t.Skip("takes half an hour: -guest.debian")
	}
	i := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 256 << 20, Slots: 4}).install()
	i.on()
	i.setUp()
	for _, part := range []struct {
		name string
		run  func()
	}{{"late", i.bootsWithoutShelf}, {"outage", i.livesThroughOutage}, {"boot", i.boots}} {
		ok := t.Run(part.name, func(t *testing.T) {
			i.t = t
			part.run()
		})
		if i.t = t; !ok {
			return // the system may be in any state
		}
	}
}

// setUp sets the host up, and puts volumes into its fstab.
func (i *installed) setUp() {
	i.t.Helper()
	i.sh("systemd-analyze || true; systemd-analyze blame | head -20") // fails until the boot has finished
	i.sh("clade host setup")
	if out := i.sh("clade host setup"); strings.Contains(out, "wrote") || strings.Contains(out, "changed") || strings.Contains(out, "failed") {
		i.t.Error("a second setup changes something")
	}
	i.eventually(time.Minute, "ls /dev/etherd/e7.4")
	i.sh("clade host check")
	i.sh(`
mkfs.ext4 -q /dev/etherd/e7.1; pvcreate /dev/etherd/e7.2; vgcreate vg /dev/etherd/e7.2; lvcreate -y -L 100M -n lv vg; mkfs.ext4 -q /dev/vg/lv
udevadm settle; mkdir -p /by-uuid /by-lvm; ls -l /dev/disk/by-id /dev/disk/by-uuid
options=_netdev,nofail,x-systemd.device-timeout=infinity
echo "UUID=$(blkid -s UUID -o value /dev/etherd/e7.1) /by-uuid ext4 $options 0 0" >> /etc/fstab
echo "/dev/vg/lv /by-lvm ext4 $options 0 0" >> /etc/fstab
systemctl daemon-reload; mount -a; echo one > /by-uuid/file; echo two > /by-lvm/file; df /by-uuid /by-lvm`)
}

// mounted succeeds when both file systems are there.
const mounted = "grep -q one /by-uuid/file && grep -q two /by-lvm/file"

func (i *installed) bootsWithoutShelf() {
	i.off()
	i.shelf(false)
	i.on()
	time.Sleep(100 * time.Second) // systemd's default gives a device up after 90
	i.shelf(true)
	i.eventually(10*time.Minute, mounted)
}

func (i *installed) livesThroughOutage() {
	i.on()
	i.eventually(10*time.Minute, mounted)
	i.sh(`(for n in $(seq 1 1000000); do for d in /by-uuid /by-lvm; do echo $n > $d/count && sync $d/count || echo $d >> /tmp/failed; done; done) > /dev/null 2>&1 &`)
	i.eventually(time.Minute, "[ $(cat /by-uuid/count) -gt 20 ]")
	i.shelf(false)
	began := time.Now()
	time.Sleep(time.Minute)
	if out, err := i.m.Run(within(i.t, time.Minute), "clade host check"); err == nil || !strings.Contains(out, "does not answer") {
		i.t.Errorf("clade host check while the shelf is off: %v\n%s", err, out)
	}
	time.Sleep(time.Until(began.Add(5 * time.Minute)))
	i.shelf(true)
	i.eventually(10*time.Minute, "a=$(cat /by-uuid/count); b=$(cat /by-lvm/count); sleep 5; [ $(cat /by-uuid/count) -gt $a ] && [ $(cat /by-lvm/count) -gt $b ]")
	i.sh("[ ! -e /tmp/failed ]; sleep 5; clade host check")
}

func (i *installed) boots() {
	i.off()
	i.on()
	i.eventually(10*time.Minute, mounted)
}
