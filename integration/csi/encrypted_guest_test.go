package csi

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"clade/integration/guest"
	"clade/integration/lab"
	"clade/integration/wait"
)

const secretWord = "for-the-workload-only"

// luksGuest is a host with dm-crypt.
type luksGuest struct {
	*host

	site      *site
	transport string
}

// TestEncryption uses encrypted volumes through each of the kernel's drivers.
func TestEncryption(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -csi.long")
	}
	for _, transport := range []string{"nvme", "aoe"} {
		t.Run(transport, func(t *testing.T) {
			g := newLUKSGuest(t, transport)
			g.part(t, "plain", g.neverPlaintext)
			g.part(t, "killed", g.interruptions)
			g.part(t, "copies", g.copies)
			g.part(t, "thin", g.staysThin)
			g.part(t, "block", g.blockVolume)
			if transport == "aoe" {
				g.transport = "nbd"
				g.part(t, "nbd", g.blockVolume)
			}
			if left := g.sh("ls /csi/state; ls /sys/block /dev/mapper | grep -e dm- -e clade || true; " +
				"/sbin/losetup -a; grep -r 'of two lines' /tmp/log /csi/state || true"); left != "" {
				t.Errorf("left in the guest: %s", left)
			}
			for word, want := range map[string]bool{"aes-xts-plain64": true, secretWord: false} {
				files, _ := shell(t, "grep -rlsF "+word+" "+g.site.lab.Spec.Dir)
				if (files != "") != want {
					t.Errorf("the nodes store %s in: %q", word, files)
				}
			}
		})
	}
}

func newLUKSGuest(t *testing.T, transport string) luksGuest {
	overNVMe := transport == "nvme"
	s := newSiteWith(t, lab.Spec{NVMe: overNVMe, NoSAN: overNVMe, DiskBytes: 2 << 30})
	g := luksGuest{site: s, transport: transport}
	features := guest.Features{Node: true, CSI: true, NVMe: true, LUKS: true}
	if !overNVMe {
		g.host, _ = s.bootGuest(features, s.lab.SANNamespace(), s.lab.SANBridge(0))
		return g
	}
	features.Kernel = guest.Linux612
	g.host, _ = s.bootGuest(features, s.lab.RouterNamespace(), lab.HostBridge)
	g.sh("ip addr add 10.79.0.10/24 dev eth0; ip route add 10.78.0.0/24 via " + lab.HostGateway)
	s.restartController("--nvme-from=10.79.0.0/24")
	return g
}

// part runs a subtest. All share one guest, so a failure ends the test.
func (g luksGuest) part(t *testing.T, name string, run func()) {
	if !t.Run(name, func(sub *testing.T) {
		g.t, g.site.t = sub, sub
		defer func() { g.t, g.site.t = t, t }()
		g.restart()
		run()
	}) {
		t.FailNow()
	}
}

func (g luksGuest) restart(args ...string) {
	g.startPod("-i eth0 --transport " + g.transport + " " + strings.Join(args, " "))
}

func (g luksGuest) neverPlaintext() {
	h, plain, v := g.host, g.site.volume("plain", "ext4", oneNode), g.site.encrypted("refused", "ext4")
	v.patiently(plain.create)
	v.patiently(v.create)
	plain.bring(h)
	plain.write(h, 0, "public")
	v.on(h, v.attach)
	plain.on(h, plain.unpublish, plain.unstage)

	g.t.Log("plain contents are neither formatted nor used")
	mistaken := plain.withSecrets(v.secrets)
	mistaken.id = "luks:" + plain.id
	refused(g.t, mistaken.stage(h), codes.FailedPrecondition, "holds ext4 without encryption")
	if g.transport == "nvme" { // only the flag has a current address
		plain.context["nvme"] = "10.78.0.1:1"
		refused(g.t, plain.stage(h), codes.Unavailable, "no node answers")
		g.restart("--nvme-nodes=10.78.0.2")
	}
	raw := plain.as("block")
	raw.on(h, raw.stage, raw.publish)
	raw.write(h, 0, "public")
	raw.on(h, raw.unpublish, raw.unstage)
	refused(g.t, mistaken.as("block").stage(h), codes.FailedPrecondition, "no LUKS header, but holds data")
}

// killAfter makes a call, during which the plugin is killed as soon as it has run a command.
// Just before that, a script runs with the command's arguments.
func (g luksGuest) killAfter(command, script string, call func(*host) error) {
	g.t.Log("the plugin is killed after " + command)
	g.sh(fmt.Sprintf(`path=$(which %[1]s); mv $path /tmp; cat > $path <<'end'
#!/bin/sh
/tmp/%[1]s "$@" || exit
case "%[1]s $1" in "%[2]s"*) mv /tmp/%[1]s $0; %[3]s
	kill -9 $PPID
esac
end
chmod +x $path`, strings.Fields(command)[0], command, script))
	refused(g.t, call(g.host), codes.Unavailable, "error reading from server")
	g.restart()
}

func (g luksGuest) interruptions() {
	h, v := g.host, g.site.encrypted("killed", "ext4")
	v.patiently(v.create)
	v.on(h, v.attach)
	wrong := map[string]string{"passphrase": strings.TrimSpace(passphrase)}
	const dropKeySlot = `cryptsetup erase -q $(echo "$@" | grep -o '/dev/[^ ]*')`
	g.killAfter("cryptsetup luksFormat", dropKeySlot, v.stage)
	g.killAfter("cryptsetup luksFormat", "", v.stage)
	refused(g.t, v.withSecrets(wrong).stage(h), codes.FailedPrecondition, "wrong key")
	for _, command := range []string{"cryptsetup open", "mkfs.ext4", "resize2fs"} {
		g.killAfter(command, "", v.stage)
	}
	v.on(h, v.stage, v.publish)
	v.write(h, 0, secretWord)
	g.hasSectors(4096)
	v.patiently(func() error { return v.grow(48 * mib) })
	g.killAfter("cryptsetup resize", "", v.follow)
	v.on(h, v.follow)
	v.fills(h)
	v.on(h, v.unpublish)
	refused(g.t, v.withSecrets(wrong).publish(h), codes.FailedPrecondition, "wrong key")
	g.killAfter("dmsetup remove", "", v.unstage)
	v.on(h, v.unstage)
	refused(g.t, v.withSecrets(wrong).stage(h), codes.FailedPrecondition, "wrong key")
	refused(g.t, v.withSecrets(nil).stage(h), codes.InvalidArgument, "key is missing")
	v.on(h, v.stage, v.publish)
	v.holds(h, 0, secretWord)
	g.fence(v).take(h)
}

func (g luksGuest) hasSectors(bytes int) {
	g.t.Helper()
	if got := g.sh("cat /sys/block/dm-*/queue/logical_block_size"); got != fmt.Sprint(bytes) {
		g.t.Errorf("the mapping has sectors of %s bytes, want %d", got, bytes)
	}
}

// fence detaches a volume that a program keeps open, and returns it as a new workload has it.
func (g luksGuest) fence(v *volume) *volume {
	if g.transport == "aoe" { // the driver would repeat the write until the host reboots
		return v
	}
	g.t.Log("a fenced workload keeps its mapping, beside that of the next workload")
	h := g.host
	holder := g.sh("sleep 3000 < " + v.target(h) + " > /dev/null 2>&1 & echo $!")
	v.on(h, v.detach)
	writeFails := func() {
		if _, err := g.try(v.writing(h, 0, "late")); err == nil {
			g.t.Fatal("a fenced workload has written")
		}
	}
	writeFails()
	next := *v
	next.pod = "next"
	next.bring(h)
	writeFails()
	v.on(h, v.unpublish)
	g.sh("[ $(ls -d /sys/block/dm-* | wc -l) = 2 ]; kill " + holder)
	g.sh("until [ $(ls -d /sys/block/dm-* | wc -l) = 1 ]; do sleep 1; done")
	next.holds(h, 0, secretWord)
	return &next
}

func (g luksGuest) copies() {
	g.t.Log("a restored snapshot, a larger clone and a restored backup, each beside its source")
	s, v := g.site, g.site.encrypted("files", "ext4")
	s.patiently(v.create)
	v.bring(g.host)
	v.write(g.host, 0, secretWord)
	restored, clone := s.encrypted("restored", "ext4"), s.encrypted("clone", "ext4")
	var snapshot *spec.Snapshot
	s.patiently(func() (err error) { snapshot, err = v.snapshot("files"); return err })
	restored.source = sourceOf(snapshot)
	clone.source, clone.size, clone.parameters["clone"] = v.asSource(), 48*mib, "linked"
	s.patiently(restored.create)
	s.patiently(clone.create)

	must(g.t, s.lab.StartBackupAgents())
	s.clade("volume", "label", "csi-files", "kubernetes.claim=files", "kubernetes.namespace=shop")
	s.clade("backup", "repository", "add", "nas", s.dir+"/nas", "--key-file", s.dir+"/key")
	s.clade("backup", "create", "csi-files")
	manifests := s.clade("backup", "restore", "csi-files", "backup", "--claims", "--yes")
	backup := s.encrypted("backup", "ext4")
	backup.id = regexp.MustCompile(`luks:[^"]+`).FindString(manifests)
	for _, w := range []*volume{restored, clone, backup} {
		w.bring(g.host)
		w.holds(g.host, 0, secretWord)
		if w == clone {
			w.fills(g.host)
		}
		w.take(g.host)
	}
	v.take(g.host)
}

// staysThin checks that ext4 zeroes neither its journal nor its inode tables. Encrypted, they would
// take 64 MiB each, and the tables another 64 MiB after the expansion.
func (g luksGuest) staysThin() {
	h, v := g.host, g.site.encrypted("thin", "ext4")
	v.size = 4096 * mib
	v.patiently(v.create)
	v.bring(h)
	const noBackgroundZeroing = "grep -x noinit_itable /proc/fs/ext4/dm-*/options"
	g.sh(noBackgroundZeroing)
	v.patiently(func() error { return v.grow(8192 * mib) })
	v.on(h, v.follow)
	g.sh(noBackgroundZeroing)
	v.take(h)
	used := v.status(v.id).Space.UsedBytes
	g.t.Logf("the empty volume uses %d MiB", used/mib)
	if used >= 64*mib {
		g.t.Error("zeros were written")
	}
}

func (g luksGuest) blockVolume() {
	g.t.Log("a block volume grows, also for a reader")
	h, v := g.host, g.site.encrypted(g.transport, "block")
	v.patiently(v.create)
	v.bring(h)
	g.hasSectors(512)
	v.write(h, 0, secretWord)
	reader := *v
	reader.pod, reader.readOnly = "reader", true
	reader.on(h, reader.publish)
	v.patiently(func() error { return v.grow(24 * mib) })
	v.on(h, v.follow)
	v.fills(h)
	v.write(h, 23, secretWord)
	reader.holds(h, 23, secretWord)
	reader.on(h, reader.unpublish)
	if g.transport != "aoe" { // its driver cannot discard
		used := func() uint64 { return v.status(v.id).Space.UsedBytes }
		g.sh("dd if=/dev/zero bs=1M seek=4 count=8 oflag=direct of=" + v.target(h))
		wait.For(g.t, "the writes take space", used, func(n uint64) bool { return n >= 26*mib })
		g.sh("blkdiscard -o 4194304 -l 8388608 " + v.target(h))
		wait.For(g.t, "the discard frees space", used, func(n uint64) bool { return n <= 22*mib })
	}
	v = g.fence(v)
	v.on(h, v.unpublish, v.unstage)
	refused(g.t, v.as("ext4").stage(h), codes.FailedPrecondition, "may hold data")
}
