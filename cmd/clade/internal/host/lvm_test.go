//go:build linux

package host

import (
	"errors"
	"strings"
	"testing"

	"clade/cluster/host/machine"
)

// The usual advice, a system ID, would lock Proxmox hosts out of their shared volume group.
func TestHostSetupKnowsProxmox(t *testing.T) {
	for _, conf := range []string{"", `global { system_id_source = "uname" }`} {
		root := t.TempDir()
		put(t, root, map[string]string{"/usr/sbin/lvm": "", "/etc/lvm/lvm.conf": conf, "/etc/pve/storage.cfg": ""})
		out, _ := runHost(t, root, nil, "setup", "--dry-run")
		out = strings.Join(strings.Fields(out), " ")
		if strings.Contains(out, "system_id_source") || !strings.Contains(out, `vgcreate --systemid "" --setautoactivation n`) {
			t.Errorf("with %q:\n%s", conf, out)
		}
	}
}

func TestTheOperatorsLVMFilterStays(t *testing.T) {
	for before, filter := range map[string]string{
		"local {\n\t# filter = [ \"a|.*|\" ]\n}\n":     "\n\tfilter = [ " + rejectGuestDisks + " ]",
		`devices { global_filter = [ "r|/dev/zd|" ] }`: "\n\tfilter = [ " + rejectGuestDisks + " ]",
		`devices { filter = [ "a|.*|" ] }`:             "{ filter = [ " + rejectGuestDisks + `, "a|.*|" ]`,
	} {
		root := t.TempDir()
		put(t, root, map[string]string{"/etc/lvm/lvmlocal.conf": before})
		err := errors.Join(hideGuestDisksFromLVM(root), hideGuestDisksFromLVM(root))
		after := machine.Text(root + "/etc/lvm/lvmlocal.conf")
		kept := strings.HasPrefix(strings.Replace(after, " "+rejectGuestDisks+",", "", 1), before)
		if err != nil || !kept || !strings.Contains(after, filter) || strings.Count(after, guestLinks) != 1 {
			t.Errorf("%q has become %q: %v", before, after, err)
		}
	}
}
