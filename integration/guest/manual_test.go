package guest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"clade/integration/lab"
	"clade/integration/manual"
)

// TestTheManualConnectsWithEachTransport removes one kernel module after the other, so that the
// same commands choose each transport of AoE.
func TestTheManualConnectsWithEachTransport(t *testing.T) {
	if !*debian {
		t.Skip("takes five minutes: -guest.debian")
	}
	i := newDefaultSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 32 << 20, Slots: 3}).install()
	i.on()
	for n, transport := range []string{"aoe", "nbd", "nbdfuse"} {
		page := manual.Page(t, "docs/hosts/aoe.md").With("eth1", "eth0", "e7.1", fmt.Sprint("e7.", n+1))
		follow := func(title string) {
			script := ""
			for _, step := range page.Section(title).Steps() {
				script += step.Script() + "\n"
			}
			i.sh(script)
		}
		i.attachAsAdvised(page.Script("dev="))
		follow("Connect a volume")
		i.sh("clade host devices | grep -w " + transport + " | grep connected && echo kept >/srv/file")
		follow("Mount at boot")
		i.sh(`findmnt /srv && grep kept /srv/file && sed -i '\,^/dev/clade/,d' /etc/fstab`)
		follow("Disconnect")
		i.sh("clade host devices | grep 'No volume'")
		if transport != "nbdfuse" { // which is not a kernel module
			i.sh(fmt.Sprintf("rmmod %s; echo 'install %[1]s /bin/false' >/etc/modprobe.d/no-%[1]s.conf", transport))
		}
	}
}

// attachAsAdvised runs a connect command that must be refused, and pastes its advice on a node.
func (i *installed) attachAsAdvised(connect string) {
	i.t.Helper()
	advice := i.sh("if (" + connect + ") 2> /tmp/refusal; then exit 1; fi; grep '^ *clade host add' /tmp/refusal")
	paste := exec.CommandContext(i.t.Context(), "/bin/sh", "-ec", advice)
	paste.Env = []string{"PATH=" + filepath.Dir(i.lab.Spec.Binary), "CLADE_DIR=" + i.lab.DataDir("n1")}
	if out, err := paste.CombinedOutput(); err != nil {
		i.t.Fatalf("%s: %v\n%s", advice, err, out)
	}
}
