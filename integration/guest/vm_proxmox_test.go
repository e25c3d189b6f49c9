package guest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"clade/cluster/client"
	"clade/cluster/local/config"
	"clade/integration/lab"
	"clade/integration/vms"
)

// pveHost is an emulated host with Linux 6.12, Perl and the plugin, but none of Proxmox's code.
type pveHost struct{ *nvmeSite }

func (h pveHost) Sh(script string) string { return h.run(h.m, "cd /play; "+script) }
func (h pveHost) SetMembers(text string) {
	h.sh("mkdir -p /etc/pve; echo '%s' > /etc/pve/.members", text)
}

func (h pveHost) Kill() {
	if _, err := h.m.Run(within(h.t, time.Minute), "kill -9 $(cat /play/pid)"); err != nil {
		h.t.Error(err)
	}
}

func (h pveHost) SetCutOff(cut bool) {
	h.sh("ip route %s 10.78.0.0/24 via %s", map[bool]string{true: "del", false: "add"}[cut], lab.HostGateway)
}

func (h pveHost) Read(link string) string {
	return h.sh(`dd if=%s of=/tmp/sector bs=512 count=1 iflag=direct 2> /dev/null; tr -d '\0' < /tmp/sector`, link)
}

func (h pveHost) Write(link, text string) error {
	h.sh("[ -b %s ]", link)
	_, err := h.m.Run(within(h.t, 5*time.Minute),
		fmt.Sprintf("printf %s | dd of=%s bs=512 conv=sync oflag=direct", text, link))
	return err
}

func (h pveHost) Size(link string) uint64 {
	size, err := strconv.ParseUint(h.sh("blockdev --getsize64 %s", link), 10, 64)
	must(h.t, err)
	return size
}

func (h pveHost) Leftovers() []string {
	return strings.Fields(h.sh("find /dev/clade /run/clade-vm /run/clade-host/nvme /run/clade-host/guests " +
		"/sys/class/nvme/ ! -type d ! -name lock 2> /dev/null || true"))
}

// packPerl writes an archive $0 with this machine's Perl, and the modules that the player loads.
const packPerl = `perl -MJSON::PP -MIPC::Open3 -MIO::File -MPOSIX -MList::Util -Mbase -e '
	print "$_\n" for values %INC, @DynaLoader::dl_shared_objects' > $0.list
	ldd /usr/bin/perl | grep -o '/[^ ]*' >> $0.list; echo /usr/bin/perl >> $0.list
	tar -chf $0 --hard-dereference -T $0.list -C $0.d play`

// newProxmoxSite boots hosts whose admin API is an Interrupter in the router's namespace.
func newProxmoxSite(t *testing.T, names ...string) (*site, *vms.Proxmox) {
	needLong(t)
	needPrograms(t, map[string]string{"perl": "perl"})
	s := newSite(t, lab.Spec{NVMe: true, NoSAN: true, SizeBytes: nvmeVolumeBytes})
	s.clade("volume delete e7.1 --yes")
	cfg, err := config.Load(s.lab.DataDir("n1"))
	must(t, err)
	socket := config.SocketPath(s.lab.DataDir("n1"), cfg)
	listener := listenIn(t, s.lab.RouterNamespace(), lab.HostGateway+":0")
	p := &vms.Proxmox{T: t, Interrupter: vms.NewInterrupter(t, listener, socket)}
	p.Cluster, err = client.New(client.Config{Addresses: []string{"unix:" + socket}})
	must(t, err)

	for i, name := range names {
		archive := filepath.Join(s.dir, name+".tar")
		must(t, os.CopyFS(archive+".d/play", os.DirFS(filepath.Dir(vms.PluginFile))))
		must(t, os.WriteFile(archive+".d/play/play.pl", []byte(vms.Player), 0o600))
		_, err := output(t.Context(), "", "sh", "-ec", packPerl, archive)
		must(t, err)
		h := pveHost{s.bootNVMe(Features{Kernel: Linux612}, Spec{Name: name, Disks: []string{archive}}, 1)}
		h.sh(`hostname %s; rm -r /etc/nvme; tar -xf /dev/vdb -C /; cd /play; mkfifo call result
			perl -T play.pl /play 15 /bin/sh -c 'echo $$ > /play/pid; exec clade proxmox' > /dev/console 2>&1 &`, name)
		*[]**vms.Plugin{&p.A, &p.B}[i] = &vms.Plugin{Machine: h, T: t, Name: name,
			Properties: map[string]string{"clade-api": "http://" + listener.Addr().String()}}
	}
	return s, p
}

func listenIn(t *testing.T, namespace, address string) (l net.Listener) {
	space, err := netns.GetFromName(namespace)
	must(t, err)
	defer space.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		err := netns.Set(space)
		if err == nil {
			l, err = net.Listen("tcp", address)
		}
		done <- err
	}()
	must(t, <-done)
	return l
}

// TestGuestsOfProxmox plays Proxmox's call sequences through the Perl file and the kernel's driver.
func TestGuestsOfProxmox(t *testing.T) {
	s, p := newProxmoxSite(t, "pve1", "pve2")
	p.Play()

	t.Log("a disk is exported and imported, then deleted and restored from a backup")
	const disk = "vm-100-disk-0"
	p.A.Call("alloc_image", "vm", "SCFG", 100, "raw", disk, 2048)
	p.A.Call("activate_volume", "vm", "SCFG", disk)
	must(t, p.A.Write(p.A.Path(disk), "precious"))
	p.A.Call("volume_export", "SCFG", "vm", ">/tmp/stream", disk, "raw+size")
	p.A.Call("volume_import", "SCFG", "vm", "</tmp/stream", disk, "raw+size", nil, nil, 0, 1)
	s.clade(fmt.Sprintf("backup repository add offsite %s/nas --key-file %[1]s/key", s.dir))
	s.clade("backup create lab-vm." + disk)
	p.B.Call("free_image", "vm", "SCFG", disk)
	s.clade("backup restore lab-vm." + disk + " --from offsite --yes")
	for _, name := range []string{disk, "vm-100-disk-1"} {
		p.B.Call("activate_volume", "vm", "SCFG", name)
		if got := p.B.Read(p.B.Path(name)); got != "precious" {
			t.Errorf("%s contains %q", name, got)
		}
		p.B.Call("free_image", "vm", "SCFG", name)
	}
	p.ExpectNothingLeft()
}

// TestManyDisksOfProxmox activates 30 disks simultaneously, and then logs how the time for a
// further one depends on the number that are connected.
func TestManyDisksOfProxmox(t *testing.T) {
	s, p := newProxmoxSite(t, "pve1")
	activate := fmt.Sprintf(`activate() {
		echo "{\"method\": \"activate\", \"storage\": \"vm\", \"api\": \"%s\", \"disk\": \"vm-$1-disk-0\"}" |
			clade proxmox | grep -v '"result"' >> /tmp/failures || true
	}`, p.A.Properties["clade-api"])
	next := 100
	connect := func(count int) {
		for n := next; n < next+count; n++ {
			s.clade(fmt.Sprintf("volume create pve-vm.vm-%d-disk-0 --thin --size 4MiB --label proxmox=pve-vm", n))
		}
		began := time.Now()
		p.A.Sh(fmt.Sprintf("%s\nfor n in $(seq %d %d); do activate $n & done; wait\n"+
			"cat /tmp/failures; [ ! -s /tmp/failures ]", activate, next, next+count-1))
		took := time.Since(began)
		p.A.Sh("clade version") // shows how slow the emulated CPU is at this point
		t.Logf("%d disks took %.1f s, with %d connected; 'clade version' took %.1f s",
			count, took.Seconds(), next-100, (time.Since(began) - took).Seconds())
		next += count
	}
	for _, count := range []int{1, 1, 1, 1, 30, 30, 30, 6, 1, 1, 1} {
		connect(count)
	}
	p.A.Sh(fmt.Sprintf("cd /dev/clade/pve/vm; "+
		"[ $(for link in *; do [ -b $link ] && readlink $link; done | sort -u | wc -l) = %d ]", next-100))
}
