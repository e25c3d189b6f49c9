package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/wait"
)

const (
	nvmeHostID      = "5f0c1a52-7d0e-4c59-9a55-0123456789ab"
	nvmeHostNQN     = "nqn.2014-08.org.nvmexpress:uuid:" + nvmeHostID
	nvmeVolumeBytes = 64 << 20

	// nvmeNetwork puts a guest behind the lab's router.
	nvmeNetwork = "ip addr add 10.79.0.10/24 dev eth0; ip route add 10.78.0.0/24 via " + lab.HostGateway
	nvmeNoAuth  = "--no-auth --from 10.79.0.0/24"
)

// nvmeSite is three nodes with the thin volume db, and a guest behind a router.
type nvmeSite struct {
	*work
}

func newNVMeLab(t *testing.T, spec lab.Spec) *site { return startNVMeLab(t, spec, newSite) }

// newDefaultNVMeLab is newNVMeLab with the defaults of newDefaultSite, and without a SAN.
func newDefaultNVMeLab(t *testing.T, slots int) *site {
	return startNVMeLab(t, lab.Spec{NoSAN: true, Slots: slots}, newDefaultSite)
}

func startNVMeLab(t *testing.T, spec lab.Spec, start func(testing.TB, lab.Spec) *site) *site {
	spec.NVMe = true
	spec.SizeBytes = nvmeVolumeBytes
	s := start(t, spec)
	s.clade("volume delete e7.1 --yes")
	s.clade(fmt.Sprintf("volume create db --slot 1 --thin --size %dB", nvmeVolumeBytes))
	return s
}

func newNVMeSite(t *testing.T, kernel Kernel, spec lab.Spec) *nvmeSite {
	s := newNVMeLab(t, spec)
	return s.bootNVMe(Features{Kernel: kernel}, Spec{Name: "nv", Capture: filepath.Join(s.dir, "nvme.pcap")}, 1)
}

// bootNVMe starts a guest behind the router, and configures its first port. Guests get the
// addresses from 10.79.0.10 on.
func (s *site) bootNVMe(f Features, spec Spec, ports int) *nvmeSite {
	t := s.t
	f.NVMe = true
	spec.Image = imageWith(t, f)
	spec.Dir = s.dir
	spec.Drive = built(t)
	spec.Space = s.lab.RouterNamespace()
	spec.Nics = slices.Repeat([]Nic{{lab.HostBridge, s.lab.Spec.MTU}}, ports)
	m, err := Boot(within(t, 15*time.Minute), spec)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.console())
		}
		must(t, m.Close())
	})
	network := strings.Replace(nvmeNetwork, ".10/", fmt.Sprintf(".%d/", 10+s.nvmeGuests), 1)
	s.nvmeGuests++
	guest := &nvmeSite{&work{site: s, m: m, kernel: string(f.Kernel)}}
	guest.sh(`cp /dev/vda /bin/clade; chmod +x /bin/clade; ip link set eth0 up mtu %d; %s
		mkdir /etc/nvme; echo %s > /etc/nvme/hostnqn; echo %s > /etc/nvme/hostid`,
		s.lab.Spec.MTU, network, nvmeHostNQN, nvmeHostID)
	return guest
}

// attachGuest registers the guest as web, attaches db, and returns the guest's key.
func (s *site) attachGuest(nqn, flags string) string {
	key := s.clade("host add web --nqn " + nqn + " " + flags)
	s.clade("volume attach db web --nvme")
	return key
}

// reconfigure replaces text in a node's config.toml, and restarts the node.
func (s *site) reconfigure(node, from, to string) {
	path := filepath.Join(s.lab.DataDir(node), "config.toml")
	config, err := os.ReadFile(path)
	must(s.t, err)
	if !strings.Contains(string(config), from) {
		s.t.Fatalf("%s lacks %q", path, from)
	}
	must(s.t, os.WriteFile(path, []byte(strings.ReplaceAll(string(config), from, to)), 0o600))
	must(s.t, s.lab.Do(lab.FaultKillAll, node))
	must(s.t, s.lab.Do(lab.FaultRestart, node))
	s.healthy()
}

// enableAPI lets guests reach the admin API of n1, and returns a token.
func (s *site) enableAPI() string {
	s.reconfigure("n1", "\n[admin]\n", "\n[admin]\nhttps = '10.78.0.1:7772'\n")
	return s.clade("token create guests --role admin")
}

func (s *nvmeSite) logEvidence() {
	if s.t.Failed() {
		out, _ := s.m.Run(within(s.t, time.Minute), "set +e; dmesg | tail -n 70; cat /run/clade-host/follow/log; "+
			"grep . /sys/class/nvme/*/state /sys/block/nvme*/ana_state")
		s.t.Log(out)
	}
}

func (s *nvmeSite) sh(format string, args ...any) string {
	s.t.Helper()
	return s.run(s.m, fmt.Sprintf(format, args...))
}

// refused runs a script that must fail with a message.
func (s *nvmeSite) refused(script, message string) {
	s.t.Helper()
	out, err := s.m.Run(within(s.t, 5*time.Minute), script)
	s.t.Logf("# %s\n%s", script, out)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), message) {
		s.t.Errorf("want a failure with %q", message)
	}
}

func (s *nvmeSite) await(script, want string) {
	s.t.Helper()
	get := func() string { return s.sh("sleep 0.5; echo $(%s)", script) }
	wait.For(s.t, script+" prints "+want, get, func(got string) bool { return got == want })
}

func (s *nvmeSite) awaitPaths() {
	s.t.Helper()
	s.await("sort /sys/class/nvme/*/state /sys/block/nvme*/ana_state",
		"inaccessible inaccessible live live live optimized")
}

func (s *nvmeSite) mountAndProbe() {
	s.sh("mkfs.ext4 -qF -b 4096 /dev/nvme?n1; mount /dev/nvme?n1 /mnt")
	s.sh("dd if=/dev/zero of=/mnt/probe bs=64k count=4; sync")
	ctx := within(s.t, 10*time.Minute)
	must(s.t, s.m.Start(ctx, Load{Name: "probe", Kind: "probe", Path: "/mnt/probe", Bytes: 256 << 10}))
	s.measure("no fault", func() {})
}

// addFiles starts a load that saturates an emulated CPU, which lengthens all later stalls.
func (s *nvmeSite) addFiles() {
	ctx := within(s.t, 10*time.Minute)
	must(s.t, s.m.Start(ctx, Load{Name: "files", Kind: "files", Path: "/mnt/files", Bytes: 8 << 20, Seed: 7}))
	s.measure("no fault; from here on with a load of files", func() {})
}

// measure logs the longest write during an event. Between events, the loads are paused.
func (s *nvmeSite) measure(what string, event func()) {
	s.t.Helper()
	ctx := within(s.t, progressMax)
	must(s.t, s.m.Pause(ctx, false))
	s.progress(20)
	event()
	s.t.Logf("| Linux %s | %s | %.0f ms |", s.kernel, what, s.progress(30))
	must(s.t, s.m.Pause(ctx, true))
}

// verify stops the loads, and checks their data and the file system.
func (s *nvmeSite) verify() {
	ctx := within(s.t, 10*time.Minute)
	must(s.t, s.m.Pause(ctx, false))
	s.stopLoad(ctx, s.m, "probe")
	s.t.Logf("%d MiB of files are as written", s.stopLoad(ctx, s.m, "files").Bytes>>20)
	s.sh("umount /mnt; e2fsck -fn /dev/nvme?n1")
	// Linux does not retry a readahead, so a failover may log a failed read.
	s.expectNotLogged(s.m, "(WRITE", "(DISCARD)", "Buffer I/O error", "EXT4-fs error", "Call Trace", "DHHC")
}
