package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"clade/cluster/core/report"
	"clade/integration/lab"
)

// gatewaySite is a lab for docs/hosts/gateways.md, iscsi.md and nfs.md.
type gatewaySite struct {
	*sharedSite
	gateways []*sharedHost
	client   *sharedHost
}

var gatewayPackages = []string{"pacemaker", "pacemaker-cli-utils", "corosync", "pcs", "resource-agents", "watchdog",
	"targetcli-fb", "nfs-kernel-server", "openssh-server", "python3-apt", "open-iscsi", "sg3-utils"}

// gatewayExamples turns the guides' addresses and sizes into the lab's.
var gatewayExamples = strings.NewReplacer("10.0.2.", "10.79.0.", "10.0.1.11", "10.78.0.1", "1TiB", "128MiB")

// prepareGateway gives the system on disk $0 the files in $1, and the address $2. It keeps
// from prepareHost what nfsdcld and LIO need at boot. The init scripts only duplicate systemd's
// units, and triple the time of systemctl enable.
const prepareGateway = `mkdir $0.new; mount -o loop $0 $0.new
install -D -t $0.new/usr/local/sbin testdata/gateway-writer
for file in check-luns lio.conf 61-clade-gateway.rules; do
	install -D -t $0.new/usr/share/clade ../../cmd/clade/package/$file
done
cd $0.new
cp -rT $1 root/.ssh
install -D -t etc/systemd/system-generators usr/lib/systemd/system-generators/rpc-pipefs-generator
mkdir etc/systemd/system/basic.target.d
printf '[Unit]\nWants=sys-kernel-config.mount\n' > etc/systemd/system/basic.target.d/configfs.conf
find etc/init.d etc/rc?.d ! -type d ! -name '*nfs*' -delete
printf '\tup %s\n' "$2" >> etc/network/interfaces
cd /; umount $0.new`

// newGatewaySite boots fresh guests: the gateways, and a client if its name is listed.
func newGatewaySite(s *sharedSite, names ...string) *gatewaySite {
	needPrograms(s.t, map[string]string{"ssh-keygen": "openssh-client"})
	g := &gatewaySite{sharedSite: s}
	s.clade("volume delete shared --yes")
	g.onController(`mkdir ssh; cd ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
		printf 'StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel error\n' > config`)
	var hosts []*sharedHost
	for i, name := range names {
		h := &sharedHost{number: i + 1, name: name, protocol: overNVMe}
		own := &site{t: s.t, lab: s.lab, dir: filepath.Join(s.dir, name)}
		must(s.t, os.Mkdir(own.dir, 0o700))
		h.installed = own.install(gatewayPackages...)
		network := strings.Replace(nvmeNetwork, "10.79.0.10", fmt.Sprint("10.79.0.1", h.number), 1)
		_, err := output(s.t.Context(), "", "unshare", "--mount", "sh", "-ec", prepareGateway,
			h.disk, filepath.Join(s.dir, "ssh"), network)
		must(s.t, err)
		_, err = output(s.t.Context(), "", "unshare", "--mount", "sh", "-ec", prepareHost, h.disk, name, "pcsd")
		must(s.t, err)
		s.t.Cleanup(h.logEvidence)
		hosts = append(hosts, h)
		if name == "client" {
			g.client = h
		} else {
			g.gateways = append(g.gateways, h)
		}
	}
	s.powerOn("basic", hosts...)
	s.each("systemctl start basic.target networking ssh", hosts...)
	return g
}

// onController runs a script in the site's directory, on the guests' network. There, clade
// commands reach the first node.
func (g *gatewaySite) onController(script string) string {
	g.t.Helper()
	began := time.Now()
	path := filepath.Dir(built(g.t)) + ":" + os.Getenv("PATH")
	out, err := output(within(g.t, 40*time.Minute), g.dir, "ip", "netns", "exec", g.lab.RouterNamespace(),
		"env", "LC_ALL=C.UTF-8", "CLADE_DIR="+g.lab.DataDir("n1"), "PATH="+path, "sh", "-ec", script)
	g.t.Logf("controller, %.0f s# %s\n%s", time.Since(began).Seconds(), script, out)
	must(g.t, err)
	return out
}

// step returns the commands of a guide that contain the words.
func (g *gatewaySite) step(page, words string) string {
	g.t.Helper()
	return gatewayExamples.Replace(g.page(page).Script(words))
}

// volume returns what Clade reports about a volume.
func (g *gatewaySite) volume(name string) *report.VolumeStatus {
	g.t.Helper()
	status, err := g.lab.AskNode(within(g.t, time.Minute), "n1")
	must(g.t, err)
	for i := range status.Volumes {
		if v := &status.Volumes[i]; v.Name == name {
			return v
		}
	}
	g.t.Fatalf("there is no volume %s", name)
	return nil
}

// killOwner kills the node that serves a volume, and returns its name.
func (g *gatewaySite) killOwner(volume string) string {
	slot := uint8(g.volume(volume).Slot)
	owner, err := lab.OwnerOf(within(g.t, time.Minute), g.lab, slot)
	must(g.t, err)
	must(g.t, g.lab.Do(lab.FaultKillAll, owner))
	return owner
}
