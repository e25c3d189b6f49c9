package guest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/wait"
)

// Debian's unprivileged user and its group. libvirt and QEMU run as this user, so they need no
// daemon or account of their own.
const (
	nobody  = 65534
	nogroup = "nogroup"
)

// domainXML is a machine for libvirt. The disk is an export of the NBD server; the rest is what an
// Image and its agent need.
const domainXML = `<domain type='qemu'>
  <name>%[1]s</name>
  <memory unit='MiB'>768</memory>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>%[2]s</kernel>
    <initrd>%[3]s</initrd>
    <cmdline>%[4]s</cmdline>
  </os>
  <features><acpi/></features>
  <cpu mode='maximum'/>
  <devices>
    <disk type='network' device='disk'>
      <driver name='qemu' type='raw' cache='none'/>
      <source protocol='nbd' name='e7.1'>
        <host transport='unix' socket='%[5]s'/>
      </source>
      <target dev='vda' bus='virtio'/>
      <shareable/>
    </disk>
    <serial type='file'><source path='%[6]s'/><target port='0'/></serial>
    <serial type='unix'><source mode='bind' path='%[7]s'/><target port='1'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
`

// serveLibvirt serves e7.1 over NBD to libvirt's QEMU until the test ends. Each server uses its own
// MAC, as if on a separate host.
func (s *site) serveLibvirt(mac, socket string) {
	s.t.Helper()
	cmd := exec.Command("ip", "netns", "exec", s.lab.InitiatorNamespace(), built(s.t), "initiator", "nbd", "-i", "san0", "--source-mac", mac,
		"e7.1", "--socket", socket, "--group", nogroup)
	cmd.Stderr = os.Stderr
	must(s.t, cmd.Start())
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill() // ip has become the program
		_ = cmd.Wait()
	})
	wait.NoError(s.t, func() error {
		_, err := os.Stat(socket)
		return err
	})
}

// bootLibvirt starts a libvirt VM whose disk is e7.1 on an NBD server. The image files must be
// accessible to all users.
func (s *site) bootLibvirt(img Image, name, socket string) *Machine {
	s.t.Helper()
	dir := filepath.Join(s.dir, name)
	etc := filepath.Join(dir, "etc")
	must(s.t, os.MkdirAll(etc, 0o755))
	must(s.t, os.Chown(dir, nobody, nobody))
	must(s.t, os.Chown(etc, nobody, nobody))
	// Without these, libvirt asks for its log daemon, and for the confinement that the host has.
	must(s.t, os.WriteFile(filepath.Join(etc, "qemu.conf"), []byte("stdio_handler = \"file\"\nsecurity_driver = \"none\"\n"), 0o644))

	m := &Machine{spec: Spec{Dir: dir, Name: name}, exit: make(chan struct{}), waiting: map[int]chan result{}}
	domain, said := filepath.Join(dir, "domain.xml"), filepath.Join(dir, "said")
	must(s.t, os.WriteFile(domain, fmt.Appendf(nil, domainXML, name, img.Kernel, img.Initrd, kernelArgs, socket, m.ConsolePath(), m.socket()), 0o644))
	out, err := os.Create(said)
	must(s.t, err)
	defer out.Close()
	m.cmd = exec.Command("timeout", "--kill-after=10", lifeMax, "virt-qemu-run", "--verbose", "--root", dir, domain)
	m.cmd.Stdout, m.cmd.Stderr = out, out
	m.cmd.Env = append(os.Environ(), "HOME="+dir)
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	must(s.t, m.cmd.Start())
	go func() {
		_ = m.cmd.Wait() // how it ended shows in what it said
		close(m.exit)
	}()
	s.t.Cleanup(func() {
		must(s.t, m.Close())
		pid, err := os.ReadFile(filepath.Join(dir, "run", "qemu", name+".pid"))
		if err != nil {
			return // libvirt has ended QEMU
		}
		n, err := strconv.Atoi(strings.TrimSpace(string(pid)))
		must(s.t, err)
		s.t.Errorf("libvirt has left QEMU behind, process %d: %v", n, syscall.Kill(n, syscall.SIGKILL))
	})
	if err := m.connect(within(s.t, 4*time.Minute)); err != nil {
		text, _ := os.ReadFile(said) // for the reader of the failure only
		log, _ := os.ReadFile(filepath.Join(dir, "log", "qemu", name+".log"))
		s.t.Fatalf("%v\n%s\n%s\n%s", err, text, log, m.console())
	}
	return m
}

// Two VMs, each with its own libvirt and NBD server, use one volume as a shareable disk. Each reads
// the other's writes, even after the volume's owner has crashed during a write.
func TestLibvirtSharesAVolume(t *testing.T) {
	needLong(t)
	needPrograms(t, map[string]string{"virt-qemu-run": "libvirt-daemon-driver-qemu"})
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 64 << 20})
	must(t, os.Chmod(s.dir, 0o755))
	img := *imageWith(t, Features{})
	for _, path := range []*string{&img.Kernel, &img.Initrd} { // the cache may be in root's home
		body, err := os.ReadFile(*path)
		must(t, err)
		*path = filepath.Join(s.dir, filepath.Base(*path))
		must(t, os.WriteFile(*path, body, 0o644))
	}
	var guests []*Machine
	for i, name := range []string{"v0", "v1"} {
		socket := filepath.Join(s.dir, name+".nbd")
		s.serveLibvirt(fmt.Sprintf("02:00:00:00:07:%02x", i), socket)
		guests = append(guests, s.bootLibvirt(img, name, socket))
	}

	// The first MiB is the probe's. Each exchange takes the next one.
	read := func(m *Machine, mib int) string {
		t.Helper()
		return s.run(m, fmt.Sprintf("echo 3 > /proc/sys/vm/drop_caches; dd if=/dev/vda bs=1M skip=%d count=1 2>/dev/null | sha256sum", mib))
	}
	written := []string{""}
	exchange := func() {
		t.Helper()
		for i, from := range guests {
			mib := len(written)
			written = append(written, s.run(from, fmt.Sprintf(`
head -c 1048576 /dev/urandom > /tmp/new
dd if=/tmp/new of=/dev/vda bs=1M seek=%d conv=notrunc,fsync 2>/dev/null
sha256sum < /tmp/new`, mib)))
			if to := guests[1-i]; read(to, mib) != written[mib] {
				t.Errorf("%s does not read what %s has written to MiB %d", to.spec.Name, from.spec.Name, mib)
			}
		}
	}
	w := &work{site: s, m: guests[0]}
	must(t, w.m.Start(within(t, time.Minute), Load{Name: "probe", Kind: "probe", Path: "/dev/vda", Bytes: 1 << 20}))
	w.progress(100)
	exchange()
	w.take()
	must(t, s.lab.Do(lab.FaultKill, w.owner()))
	t.Logf("| two machines of libvirt, QEMU over NBD | MTU 9000, 1 path | both use one volume, kill -9 of the owner | %.0f ms |", w.progress(100))
	exchange()
	s.stopLoad(within(t, time.Minute), w.m, "probe")
	written[0] = read(guests[0], 0)
	for mib, want := range written {
		for _, m := range guests {
			if got := read(m, mib); got != want {
				t.Errorf("%s reads %s in MiB %d, want %s", m.spec.Name, got, mib, want)
			}
		}
	}
	for _, m := range guests {
		s.expectNotLogged(m, "I/O error")
	}
}
